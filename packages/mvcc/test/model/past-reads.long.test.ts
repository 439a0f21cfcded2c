import { newestFeatureLevel, type KeyRequest, type Operation } from '@coterie/kv/commands';
import { NaiveModel } from '@coterie/kv/testing';
import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { LogWriter } from '../machine/log-writer.js';
import { Member } from './member.js';
import { plain, shownEntry, shownRange } from './public-calls.js';

const seeds = Number(process.env['PAST_SEEDS'] ?? 12);
const steps = 250;
/** No index fits; a few fit; all fit. */
const undoBytes = [1, 600, 1 << 20];
const keys = ['a', 'a\0', 'a\xff', 'ab', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'n', 'z', '\xff'];

const counts = { expiries: 0, recreations: 0, compactions: 0, restarts: 0, snapshots: 0, readsOfManyFiles: 0 };
const bytes = (key: string): Uint8Array => Buffer.from(key, 'latin1');

/** A long history in small files, read at any of its revisions. */
class Life {
  readonly #model = new NaiveModel();
  readonly #log = new LogWriter();
  readonly #random: SeededRandom;
  readonly #member: Member;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#member = new Member(seed, this.#log, { undoBytes: undoBytes[seed % undoBytes.length]! });
  }

  async run(): Promise<void> {
    this.#log.write({ kind: 'raiseLevel', level: newestFeatureLevel, members: [1] });
    await this.#member.start();
    for (let step = 0; step < steps; step++) {
      const choice = this.#n(100);
      if (choice < 70) await this.#write(this.#member, this.#request());
      else if (choice < 94) await this.#read();
      else if (choice < 96) await this.#compact();
      else if (choice < 99) await this.#restart();
      else await this.#install();
    }
    expect(this.#member.failures).toEqual([]);
  }

  #n(below: number): number {
    return this.#random.nextInt(below);
  }

  #key(): string {
    return keys[this.#n(keys.length)]!;
  }

  #request(): KeyRequest {
    const put = (key: string) =>
      ({ kind: 'put', key, value: bytes(`${this.#log.sequence} `.repeat(this.#n(20))), prev: false }) as const;
    const key = this.#key();
    const choice = this.#n(12);
    if (choice < 4) return put(key);
    if (choice < 6) return { ...put(key), ttlMs: 1_000 + this.#n(3_000) };
    if (choice < 8) return { kind: 'delete', range: { start: key, end: `${key}\0` }, prev: false };
    if (choice < 9) return { kind: 'delete', range: { start: key, end: `${this.#key()}\0` }, prev: false };
    const success: Operation[] = [...new Set([key, this.#key(), this.#key()])].map(put);
    return { kind: 'txn', compare: [], success, failure: [] };
  }

  async #write(member: Member, request: KeyRequest): Promise<void> {
    const model = this.#model;
    model.leases.nowMs = this.#log.stampMs += this.#n(400);
    if (request.kind === 'put' && model.get(request.key) === undefined && this.#changes(request.key).length > 0)
      counts.recreations++;
    model.execute(request);
    this.#log.write(request);
    await member.catchUp();
    await member.expire();
    if (model.expire(this.#log.stampMs)) counts.expiries++;
    // Checkpoints finish at their own pace, so some changes are in files and others in memory.
    await member.step(this.#n(30));
  }

  async #compact(): Promise<void> {
    const { revision, compactRevision } = this.#model;
    if (revision === compactRevision) return;
    const to = compactRevision + 1 + this.#n(revision - compactRevision);
    await this.#write(this.#member, { kind: 'compact', revision: to });
    counts.compactions++;
  }

  async #restart(): Promise<void> {
    await (this.#n(2) === 0 ? this.#member.crash() : this.#member.close());
    await this.#member.start();
    counts.restarts++;
  }

  /** The member learns of some writes only through another member's snapshot. */
  async #install(): Promise<void> {
    const donor = new Member(this.#n(1_000_000), this.#log, { checkpointOperations: 1 });
    await donor.start();
    for (let more = 1 + this.#n(8); more > 0; more--) {
      // Each entry finds no checkpoint in progress, and so starts one.
      await donor.drain();
      await this.#write(donor, this.#request());
    }
    await this.#member.installFrom(donor);
    await donor.close();
    await this.#member.catchUp();
    counts.snapshots++;
  }

  /** Starts every kind of read at one revision. Writes may come before they finish. */
  async #read(): Promise<void> {
    const model = this.#model;
    const { kv } = this.#member;
    const oldest = Math.max(1, model.compactRevision);
    const revision = this.#n(8) === 0 ? oldest : oldest + this.#n(model.revision - oldest + 1);
    const [start, end] = [this.#key(), this.#key()].sort() as [string, string];
    const range = this.#n(2) === 0 ? { start: '' } : { start, end: `${end}\0` };
    const target = range.start === '' ? ({ all: true } as const) : { gte: bytes(start), lte: bytes(end) };
    const [key, many] = [this.#key(), [this.#key(), this.#key(), this.#key()]];
    const [limit, reverse] = [1 + this.#n(6), this.#n(2) === 0];
    const entry = (of: string): unknown => {
      const found = model.get(of, revision);
      return found && shownEntry(found);
    };
    const whole = { range, limit: 0, reverse, keysOnly: false, countOnly: false };
    const { entries } = model.range(whole, revision);
    const page = (backward: boolean): [Promise<unknown>, unknown] => [
      kv.range(target, { revision, limit, reverse: backward }),
      { revision, ...(shownRange(model.range({ ...whole, limit, reverse: backward }, revision), false) as object) },
    ];
    const reads: Record<string, [found: Promise<unknown>, expected: unknown]> = {
      get: [kv.get(bytes(key), { revision }), entry(key)],
      getMany: [kv.getMany(many.map(bytes), { revision }), many.map(entry)],
      forward: page(false),
      backward: page(true),
      count: [kv.range(target, { revision, countOnly: true }).then(({ count }) => count), entries.length],
      iterate: [all(kv.iterate(target, { revision, reverse })), entries.map((each) => shownEntry(each))],
      history: [all(kv.history(bytes(key), { revision })), this.#history(key, revision)],
      newest: [all(kv.history(bytes(start), { revision, limit })), this.#history(start, revision).slice(0, limit)],
    };
    const done = Promise.all(Object.values(reads).map(([found]) => found));
    done.catch(() => undefined);
    if (this.#member.historyFiles >= 10) counts.readsOfManyFiles++;
    for (let more = this.#n(3); more > 0; more--) await this.#write(this.#member, this.#request());
    const found = await this.#member.run(done);
    for (const [at, [name, [, expected]]] of Object.entries(reads).entries())
      expect(plain(found[at]), `${name} at ${revision}`).toEqual(plain(expected));
  }

  #changes(key: string) {
    return this.#model.history.flatMap(({ revision, events }) =>
      events.filter((event) => event.key === key).map((event) => ({ ...event, revision })),
    );
  }

  #history(key: string, through: number): unknown[] {
    const { compactRevision } = this.#model;
    const changes = this.#changes(key).filter(({ revision }) => revision <= through);
    const base = changes.findLast(({ revision }) => revision <= compactRevision);
    return changes
      .filter((each) => each.revision > compactRevision || (each === base && each.after))
      .map(({ after, revision, reason = 'deleted' }) =>
        after
          ? { type: 'put', entry: shownEntry(after) }
          : { type: 'delete', entry: { key, modRevision: revision }, reason },
      )
      .reverse();
  }
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

test('reads at any revision agree with the naive model', { timeout: 600_000 }, async () => {
  for (let seed = 1; seed <= seeds; seed++) {
    await new Life(seed).run().catch((cause: unknown) => {
      throw new Error(`seed ${seed}: ${String(cause)}`, { cause });
    });
  }
  for (const [name, count] of Object.entries(counts)) expect(count, name).toBeGreaterThan(seeds);
});
