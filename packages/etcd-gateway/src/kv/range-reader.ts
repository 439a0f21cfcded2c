import type { Consistency } from '@coterie/kv';
import { replicatedLimits, type KeyRange, type RawRange } from '@coterie/kv/commands';
import type { Positioned } from '@coterie/peer/gateway';
import { hasCode } from '@coterie/errors';
import type { Call } from '../call.js';
import type { EtcdLimits } from '../options.js';
import { lengthOf } from '../wire/codec.js';
import { gatewayError } from '../wire/status.js';
import { Selection, type RangeBody, type RangeQuery } from './range-query.js';

type Page = Positioned<{ readonly revision: number } & RawRange>;

/** The first page, or any later one. */
interface PageRequest extends Pick<RangeQuery, 'range' | 'revision' | 'limit' | 'reverse' | 'keysOnly'> {
  readonly consistency: Consistency;
}

/** The response that ranges are read for. */
export interface Reply {
  readonly call: Call;
  /** The bytes of entries that it may still take. */
  bytes: number;
}

const pageEntries = 10_000;
/** A page ends at this size, but has at least one entry. */
const pageBytes = 256 << 10;
/** The objects of an entry that is not encoded yet. */
const entryHeapBytes = 192;
/** Paged listings whose counts are remembered. */
const listingsMax = 256;
/** How often a read of the latest revision starts, if a compaction keeps overtaking it. */
const attemptsMax = 5;

/** Repeats a read of the latest revision if that revision is compacted between two of its steps. */
export async function despiteCompaction<T>(read: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await read();
    } catch (error) {
      if (attempt === attemptsMax || !hasCode(error, 'ERR_COMPACTED')) throw error;
    }
  }
}

/** Empties a selection into encoded pages, which take a fraction of the memory. */
export async function encodePages(selection: Selection, call: Call): Promise<Uint8Array[]> {
  const pages: Uint8Array[] = [];
  while (selection.size > 0) {
    await call.memory.turn();
    pages.push(call.encodePage(selection.take(pageBytes)));
  }
  return pages;
}

/** Reads ranges of any size in pages of one revision. The caller has authorized the read. */
export class RangeReader {
  readonly #limits: EtcdLimits;
  /** The latest count of each listing, by its revision and end key, oldest first. */
  readonly #counts = new Map<string, { readonly start: string; readonly count: number }>();

  constructor(limits: EtcdLimits) {
    this.#limits = limits;
  }

  /** Starts an attempt. The call must have dropped its previous reply. */
  newReply(call: Call): Reply {
    call.memory.attempt();
    return { call, bytes: this.#limits.responseBytes };
  }

  /** The result's `revision` is the one that was read. */
  async read(
    query: RangeQuery,
    consistency: Consistency,
    reply: Reply,
  ): Promise<Positioned<{ readonly revision: number; readonly body: RangeBody }>> {
    const { range, revision, reverse } = query;
    if (query.countOnly) {
      const { result, position } = await this.#count(range, revision, consistency, reply);
      return { result: { revision: result.revision, body: { kvs: [], more: false, count: result.count! } }, position };
    }
    const plain = query.order === undefined && query.filter === undefined;
    // One entry beyond the limit shows that there are more.
    const limit = plain ? Math.min(query.limit + 1, pageEntries) : pageEntries;
    const selection = new Selection(query);
    const { memory } = reply.call;
    const pages: Uint8Array[] = [];
    let [seen, selectedBytes] = [0, 0];
    const account = (): void => {
      const bytes = selection.bytes + selection.size * entryHeapBytes;
      memory.hold(bytes - selectedBytes);
      selectedBytes = bytes;
    };
    const encode = async (): Promise<void> => {
      reply.bytes -= selection.bytes;
      const encoded = await encodePages(selection, reply.call);
      account();
      memory.hold(lengthOf(encoded));
      pages.push(...encoded);
    };
    let page!: Page;
    const request = { range, revision, consistency, limit, reverse, keysOnly: !query.needsValues };
    for await (page of this.pages(request, reply)) {
      seen += page.result.entries.length;
      selection.add(page.result.entries);
      this.#checkBounds(query, selection, reply);
      account();
      if (selection.complete) break;
      if (page.result.more && query.order === undefined) await encode();
    }
    if (pages.length > 0 || selection.large) await encode();
    else reply.bytes -= selection.bytes;
    const count = page.result.more ? await this.#total(range, page, reply) : seen;
    const body = selection.body(count, pages);
    return { result: { revision: page.result.revision, body }, position: page.position };
  }

  /** Yields at least one page. */
  async *pages({ range, revision, consistency, ...shape }: PageRequest, { call }: Reply): AsyncGenerator<Page, void> {
    for (;;) {
      const at = revision === undefined ? undefined : { revision };
      const request = { range, consistency, countOnly: false, bytesMax: pageBytes, ...shape, ...at };
      const lane = consistency === 'serializable' ? 'local' : 'quorum';
      const page = await call.memory.fetch(lane, replicatedLimits.valueBytes, async (time) => {
        const result = await call.engine.range(request, time);
        await call.memory.turn();
        return result;
      });
      yield page;
      const last = page.result.entries.at(-1)?.key;
      if (!page.result.more || last === undefined) return;
      range = shape.reverse ? { start: range.start, end: last } : { ...range, start: `${last}\0` };
      revision = page.result.revision;
      consistency = 'serializable';
    }
  }

  #checkBounds(query: RangeQuery, selection: Selection, reply: Reply): void {
    const { sortEntries, responseBytes } = this.#limits;
    const exceeded =
      query.order !== undefined && selection.size > sortEntries
        ? `sorts more than ${sortEntries} entries (limit sortEntries)`
        : selection.bytes > reply.bytes && `has more than ${responseBytes} bytes (limit responseBytes)`;
    if (exceeded !== false) throw gatewayError('OutOfRange', `the range ${exceeded}: read it in pages, with a limit`);
  }

  /**
   * Counts the keys of a range. Each page of a listing reports the count from its first key to the end. Subtracting the
   * keys since the previous page makes the whole listing linear instead of quadratic.
   */
  async #total(range: KeyRange, { result: { revision }, position }: Page, reply: Reply): Promise<number> {
    const count = async (part: KeyRange): Promise<number> =>
      (await this.#count(part, revision, 'serializable', reply)).result.count!;
    const listing = `${position.clusterUid} ${revision} ${range.end ?? ''}`;
    const known = this.#counts.get(listing);
    const total =
      known !== undefined && known.start <= range.start
        ? known.count - (await count({ start: known.start, end: range.start }))
        : await count(range);
    this.#counts.delete(listing);
    this.#counts.set(listing, { start: range.start, count: total });
    if (this.#counts.size > listingsMax) this.#counts.delete(this.#counts.keys().next().value!);
    return total;
  }

  async #count(
    range: KeyRange,
    revision: number | undefined,
    consistency: Consistency,
    { call }: Reply,
  ): Promise<Page> {
    const at = revision === undefined ? undefined : { revision };
    const request = { range, limit: 0, reverse: false, keysOnly: true, countOnly: true, ...at };
    const { memory } = call;
    // In the lane, only a few calls could share the round trip.
    if (consistency !== 'serializable') await call.engine.position({ consistency }, { signal: memory.signal });
    // A count returns little, but it reads pages too.
    return memory.fetch('count', replicatedLimits.valueBytes, (time) =>
      call.engine.range({ ...request, consistency: 'serializable' }, { ...time, signal: memory.signal }),
    );
  }
}
