import { CoterieError, hasCode } from '@coterie/errors';
import type { Consistency } from '@coterie/kv';
import type { RawEntry, WriteRequest, WriteResult } from '@coterie/kv/commands';
import { SeededRandom } from '@coterie/raft/testing';
import { textOf } from '../checks/change-log.js';
import type { SimWorld } from '../sim-world.js';
import type { ClientHost } from './client-host.js';
import type { ClientHistory, ClientRead, ClientWrite } from './client-history.js';
import { putOf, wholeRange } from './requests.js';

export const clientKeys = Array.from({ length: 24 }, (_, i) => `key/${String(i).padStart(2, '0')}`);
const counters = ['sum/a', 'sum/b'];
/** The most writes that a client submits at once. */
const burstMax = 8;

type NewWrite = Pick<ClientWrite, 'kind' | 'key' | 'value' | 'expected' | 'wantsPrev'>;

/** A client that runs one operation or burst of writes at a time, each in a process of its choice. */
export class SimClient {
  readonly #name: string;
  readonly #random: SeededRandom;
  readonly #world: SimWorld;
  readonly #history: ClientHistory;
  readonly #aborts: SeededRandom;
  /** The share of writes that may be aborted. It is 0 in a world without remote clients. */
  readonly #abortShare: number;
  /** The revision at which this client last saw each key change. */
  readonly #known = new Map<string, number>();
  readonly #waitLimitMs: number;
  #sequence = 0;

  constructor(world: SimWorld, history: ClientHistory, name: string, seed: number) {
    this.#name = name;
    this.#random = new SeededRandom(seed);
    this.#world = world;
    this.#history = history;
    this.#aborts = new SeededRandom(Math.imul(seed, 0x27d4eb2f) ^ 0xab07);
    this.#abortShare = world.parameters.remotes === 0 ? 0 : this.#aborts.pick([0, 0.05, 0.3]);
    this.#waitLimitMs = this.#random.pick([3000, 3000, 3000, 200, 20]);
  }

  async act(member: ClientHost): Promise<void> {
    const draw = this.#random.next();
    if (draw < 0.22) await this.get(member);
    else if (draw < 0.27) await this.#range(member);
    else if (draw < 0.55) await this.put(member);
    else if (draw < 0.65) await this.#add(member);
    else if (draw < 0.72) await this.#delete(member);
    else if (draw < 0.79) await this.#pair(member);
    else if (draw < 0.89) await this.#swap(member);
    else if (draw < 0.92) await this.#conditionalPut(member);
    else if (draw < 0.98) await this.#burst(member);
    // Only revisions that the recorder has seen may be compacted.
    else await this.compact(member, this.#world.recorder.log.next - 1 - this.#random.nextInt(200));
  }

  // ------------------------------------------------------------------------------------------------------------- reads

  async get(member: ClientHost, wanted?: Consistency): Promise<void> {
    const key = this.#random.pick(clientKeys);
    const consistency =
      wanted ?? this.#random.pick<Consistency>(['linearizable', 'linearizable', 'lease', 'serializable']);
    await this.#read(member, { key, consistency, range: false, limit: 0 }, async () => {
      const { revision, entry } = await member.engine.get({ key, consistency }, { timeoutMs: this.#waitLimitMs });
      return { revision, entries: entry === undefined ? [] : [entry] };
    });
  }

  async #range(member: ClientHost): Promise<void> {
    const consistency = this.#random.pick<Consistency>(['linearizable', 'lease', 'serializable']);
    // A limited page takes a different code path than a whole range.
    const limit = this.#random.chance(0.5) ? 0 : 1 + this.#random.nextInt(clientKeys.length);
    const request = { ...wholeRange, range: { start: 'key/', end: 'key0' }, consistency, limit };
    await this.#read(member, { key: 'key/', consistency, range: true, limit }, () =>
      member.engine.range(request, { timeoutMs: this.#waitLimitMs }),
    );
  }

  async #read(
    member: ClientHost,
    what: Pick<ClientRead, 'key' | 'consistency' | 'range' | 'limit'>,
    ask: () => Promise<{ readonly revision: number; readonly entries: readonly RawEntry[] }>,
  ): Promise<void> {
    const history = this.#history;
    const read: ClientRead = {
      ...what,
      member,
      shownBefore: history.shown(member),
      start: history.next(),
      end: 0,
      state: 'open',
      revision: 0,
      seen: [],
    };
    try {
      const { revision, entries } = await history.call(member, ask);
      read.end = history.next();
      read.state = 'acked';
      read.revision = revision;
      read.seen = entries.map((entry) => ({
        key: entry.key,
        value: textOf(entry.value),
        modRevision: entry.modRevision,
      }));
      for (const { key: seen, modRevision } of read.seen) this.#known.set(seen, modRevision);
      history.show(member, revision);
      (what.consistency === 'linearizable' ? history.linearizableReads : history.otherReads).push(read);
    } catch (error) {
      assertOperational(error);
      // Callers take this error as final, so a member that rebuilds or rejoins must not give it.
      if (hasCode(error, 'ERR_CLOSED') && !member.dead && member.stopped !== true)
        this.#world.report(`closed: a read at ${member.name} fails with ${String(error)}, although it runs`);
    }
  }

  // ------------------------------------------------------------------------------------------------------------ writes

  /** Values are unique, so that each identifies its write. Some are large, so that log segments roll over. */
  #newValue(): string {
    const padding = this.#random.nextInt(this.#random.chance(0.1) ? 2000 : 60);
    return `${this.#name}.${this.#sequence++}${'.'.repeat(padding)}`;
  }

  put(member: ClientHost): Promise<void> {
    const key = this.#random.pick(clientKeys);
    const value = this.#newValue();
    const prev = this.#random.chance(0.2);
    const write = { key, value, kind: 'put', wantsPrev: prev } as const;
    return this.#write(member, write, { kind: 'put', key, value: Buffer.from(value), prev });
  }

  #conditionalPut(member: ClientHost): Promise<void> {
    return this.#ifUnchanged(member, (key, value, ifRevision) => ({ ...putOf(key, value), ifRevision }));
  }

  #delete(member: ClientHost): Promise<void> {
    const key = this.#random.pick(clientKeys);
    const prev = this.#random.chance(0.3);
    return this.#write(
      member,
      { key, value: undefined, kind: 'delete', wantsPrev: prev },
      { kind: 'delete', range: oneKey(key), prev },
    );
  }

  #add(member: ClientHost): Promise<void> {
    const key = this.#random.pick(counters);
    return this.#write(member, { key, value: undefined, kind: 'add' }, { kind: 'add', key, delta: 1 });
  }

  /** Two keys in one revision. */
  #pair(member: ClientHost): Promise<void> {
    const of = this.#random.pick(clientKeys);
    const value = this.#newValue();
    return this.#write(
      member,
      { key: `pair/${of}`, value, kind: 'pair' },
      {
        kind: 'txn',
        compare: [{ target: 'version', range: oneKey(of), sign: '>=', operand: 0 }],
        success: [putOf(`pair/${of}`, value), putOf(`twin/${of}`, value)],
        failure: [],
      },
    );
  }

  #swap(member: ClientHost): Promise<void> {
    return this.#ifUnchanged(member, (key, value, operand) => ({
      kind: 'txn',
      compare: [{ target: 'modRevision', range: oneKey(key), sign: '==', operand }],
      success: [putOf(key, value)],
      failure: [],
    }));
  }

  /** Succeeds if the key has not changed since this client saw it. */
  #ifUnchanged(
    member: ClientHost,
    request: (key: string, value: string, expected: number) => WriteRequest,
  ): Promise<void> {
    const key = this.#random.pick(clientKeys);
    const value = this.#newValue();
    const expected = this.#known.get(key) ?? 0;
    return this.#write(member, { key, value, kind: 'swap', expected }, request(key, value, expected));
  }

  /** Submits several writes without waiting. They must be applied in this order. */
  async #burst(member: ClientHost): Promise<void> {
    const count = 2 + this.#random.nextInt(burstMax - 1);
    await Promise.all(
      Array.from({ length: count }, () => (this.#random.chance(0.8) ? this.put(member) : this.#add(member))),
    );
  }

  compact(member: ClientHost, revision: number): Promise<void> {
    if (revision < 1) return this.get(member);
    const physical = revision % 3 === 0;
    return this.#write(
      member,
      { key: '', value: undefined, kind: 'compact', expected: revision },
      { kind: 'compact', revision, physical },
    );
  }

  async #write(member: ClientHost, what: NewWrite, request: WriteRequest): Promise<void> {
    const history = this.#history;
    const write: ClientWrite = { ...what, member, start: history.next(), end: 0, state: 'open', revision: 0 };
    history.writes.push(write);
    try {
      const control = { timeoutMs: this.#waitLimitMs, signal: this.#abortSignal(member) };
      const result = await history.call(member, () => member.engine.write(request, control));
      write.end = history.next();
      write.state = 'acked';
      this.#recordResult(write, result);
      history.show(member, result.revision);
    } catch (error) {
      assertOperational(error);
      const { outcome, code } = error as CoterieError;
      if (code === 'ERR_NO_SPACE' && 'limit' in (error as CoterieError)) this.#world.counts.add('refused by a quota');
      if (outcome === undefined) this.#world.report(`outcome: a failed write without an outcome: ${String(error)}`);
      write.state = outcome === 'not-applied' ? 'refused' : 'unknown';
      // Only a result with entries can be gone, because their revision is compacted. A refused put returns one.
      const returnsEntries = what.wantsPrev === true || (request.kind === 'put' && request.ifRevision !== undefined);
      if (code === 'ERR_RESULT_GONE' && !returnsEntries)
        this.#world.report(`results: that of a ${what.kind} is gone, although few are open: ${String(error)}`);
    }
  }

  /** The signal for the next write, if its caller may give up on it. */
  #abortSignal(host: ClientHost): AbortSignal | undefined {
    const aborts = this.#aborts;
    if (!aborts.chance(this.#abortShare)) return undefined;
    const abort = new AbortController();
    // A reason saves the stack trace of the default one.
    const giveUp = (): void => abort.abort('given up');
    this.#world.time.schedule(aborts.next() * aborts.pick([2, 50, 2000]), () => host.process.run(giveUp));
    return abort.signal;
  }

  #recordResult(write: ClientWrite, result: WriteResult): void {
    write.revision = result.revision;
    if (result.kind === 'txn') write.changed = result.succeeded;
    else if (result.kind === 'put') write.changed = result.ok;
    else if (result.kind === 'delete') write.changed = result.ok && result.deleted > 0;
    else write.changed = result.kind === 'add';
    if (result.kind === 'add') write.total = result.value;
    if (write.wantsPrev === true && result.kind === 'put' && result.ok)
      write.prev = result.prev === undefined ? null : textOf(result.prev.value);
    if (write.wantsPrev === true && result.kind === 'delete' && result.ok) {
      const [prev] = result.prev ?? [];
      write.prev = prev === undefined ? null : textOf(prev.value);
    }
    if (write.changed && write.value !== undefined) this.#known.set(write.key, result.revision);
    else if (write.kind === 'delete') this.#known.delete(write.key);
  }
}

function oneKey(key: string): { readonly start: string; readonly end: string } {
  return { start: key, end: `${key}\0` };
}

/** A call may be refused, but must never fail with an internal error. */
function assertOperational(error: unknown): void {
  if (!(error instanceof CoterieError)) throw error;
}
