import { createHook } from 'node:async_hooks';
import { Duplex } from 'node:stream';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '@coterie/raft/testing';
import { expect, onTestFinished, vi } from 'vitest';
import type { Streams } from '../../src/index.js';

export const secret = 'a secret of more than thirty-two characters';
export const eventually = <T>(check: () => T | Promise<T>): Promise<T> =>
  vi.waitFor(check, { timeout: 30_000, interval: 10 });

/** One end of a connection. It is a plain Duplex, which splits and delays its data, and obeys backpressure. */
class End extends Duplex {
  other!: End;
  /** The connection is cut after this end has sent so many more bytes. */
  cutAfter = Infinity;
  /** Nothing arrives any more, and no write completes. */
  silent = false;
  #wanted: (() => void) | undefined;

  constructor(
    readonly network: StreamNetwork,
    readonly hosts: readonly string[],
    readonly random: SeededRandom,
  ) {
    super({ highWaterMark: 1 << random.nextInt(17), allowHalfOpen: random.nextInt(2) === 0 });
    network.open.add(this);
  }

  override _read(): void {
    this.#wanted?.();
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    void this.#send(chunk).then(() => this.silent || done());
  }

  override _final(done: () => void): void {
    if (this.silent) return;
    this.other.push(null);
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.network.open.delete(this);
    if (!this.silent) this.other.push(null);
    done(error);
  }

  async #send(chunk: Buffer): Promise<void> {
    const { random, other } = this;
    for (let at = 0; at < chunk.length;) {
      const delay = random.nextInt(24);
      if (delay < 8) await (delay === 0 ? sleep(random.nextInt(3)) : nextTurn());
      if (this.destroyed || other.destroyed || this.silent) return;
      const piece = chunk.subarray(at, (at += 1 + random.nextInt(1 << random.nextInt(19))));
      this.cutAfter -= piece.length;
      if (this.cutAfter < 0) this.#cut();
      else
        await new Promise<void>((resolve) => {
          other.#wanted = resolve;
          if (other.push(piece)) resolve();
        });
    }
  }

  /** Each end sees an error, a close, the end of its input, or nothing at all. */
  #cut(): void {
    this.network.cuts++;
    for (const end of [this, this.other]) {
      end.silent = true;
      const how = this.random.nextInt(4);
      if (how < 2) end.destroy(how === 0 ? new Error('cut') : undefined);
      else if (how === 2) end.push(null);
    }
  }
}

/**
 * Seeded in-memory streams between named hosts. Create it first in a test: after everything else has closed, it checks
 * that no stream or listener is left, and that there was no TCP socket and no DNS lookup.
 */
export class StreamNetwork {
  readonly open = new Set<End>();
  /** Every dial, as `from>to`. */
  readonly dials: string[] = [];
  cuts = 0;
  /** The share of ends that cut their connection, after at most `2 ** cutBits` bytes. */
  cutPercent = 0;
  cutBits = 16;
  readonly #listeners = new Map<string, (stream: Duplex) => void>();
  readonly #down = new Set<string>();
  readonly #random: SeededRandom;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    const used: string[] = [];
    const init = (_id: number, type: string): void => {
      if (!/^(TCPWRAP|TCPSERVERWRAP|GETADDRINFOREQWRAP|QUERYWRAP)$/.test(type)) return;
      used.push(new Error(type).stack!);
    };
    const hook = createHook({ init }).enable();
    onTestFinished(async () => {
      hook.disable();
      expect(used).toEqual([]);
      expect([...this.#listeners.keys()]).toEqual([]);
      await vi.waitFor(() => expect([...this.open].map(({ hosts }) => hosts.join('>'))).toEqual([]), {
        timeout: 20_000,
      });
    });
  }

  at(host: string): Streams {
    return {
      dial: async (url) => {
        this.dials.push(`${host}>${url.host}`);
        // It ignores the signal, so some streams arrive after their dial was given up.
        await sleep(this.#random.nextInt(5));
        return this.connect(host, url.host);
      },
      listen: (accept) => {
        if (this.#listeners.has(host)) throw Object.assign(new Error('address in use'), { code: 'EADDRINUSE' });
        this.#listeners.set(host, accept);
        return { close: () => void this.#listeners.delete(host) };
      },
    };
  }

  connect(from: string, to: string): End {
    const accept = this.#listeners.get(to);
    if (accept === undefined || this.#down.has(from) || this.#down.has(to))
      throw Object.assign(new Error('no listener'), { code: 'ECONNREFUSED' });
    const [near, far] = [this.#end([from, to]), this.#end([to, from])];
    [near.other, far.other] = [far, near];
    accept(far);
    return near;
  }

  /** To the others, the host has crashed. */
  kill(host: string): void {
    this.#down.add(host);
    for (const end of this.open) if (end.hosts.includes(host)) end.destroy(new Error('killed'));
  }

  #end(hosts: readonly string[]): End {
    const random = new SeededRandom(this.#random.nextInt(2 ** 30));
    const end = new End(this, hosts, random);
    if (random.nextInt(100) < this.cutPercent) end.cutAfter = random.nextInt(2 ** (this.cutBits - random.nextInt(8)));
    return end;
  }
}

export function closedAfterwards<T extends { close(): Promise<void> }>(thing: T): T {
  onTestFinished(() => thing.close());
  return thing;
}
