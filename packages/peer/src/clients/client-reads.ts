import { CoterieError, invalid } from '@coterie/errors';
import type { EngineStream } from '@coterie/kv';
import { replicatedLimits } from '@coterie/kv/commands';
import type { ClientPort } from '@coterie/transport-ws';
import { isUint8Array } from 'node:util/types';
import type { ReadTurn } from '../calls/peer-engine.js';
import type { BackupChunk } from '@coterie/mvcc';

/**
 * The reads that are in the store at once. A get holds a value, a scan a page, and a list of keys 16 values. Each kind
 * has its own queue, so that a get does not wait for a long scan.
 */
const readsPerAccount = { get: 8, scan: 16, keys: 2 } as const;
const readsPerConnection = { get: 8, scan: 4, keys: 1 } as const;
/** Those figures fit a heap of 256 MiB. A larger heap multiplies them up to this. Pages also cost CPU time. */
const scaleMax = { get: 16, scan: 4, keys: 16 } as const;
/** The memory of an idle watch, and of any other open call or stream, without the request. */
const openBytes = { watch: 2_048, other: 4_096 } as const;
/** A client needs these to connect, write and renew its leases, so a few small ones per connection are not counted. */
const control = { methods: new Set(['news', 'session', 'status']), open: 8, messageBytes: 1_024 } as const;
/** Watches stay open for long, so they leave a part of the account's memory to reads. So do pages and channels. */
const shares = { watch: 7 / 8, page: 1 / 2, channels: 1 / 2, piece: 3 / 4 } as const;

/** The limits that all callers of a member share. */
export type SharedLimits = Readonly<Record<'watches' | 'revisionWaiters', number>>;

/** How much of such a limit a named account may use. */
export const accountPartOf = (limit = Infinity): number => Math.ceil((limit * 7) / 8);

type Kind = keyof typeof readsPerConnection;
type Limit = keyof SharedLimits | 'accountBytes';
type Port = Pick<ClientPort, 'room' | 'whyClosed'>;

const byKind = <T>(make: (kind: Kind) => T): Record<Kind, T> => ({
  get: make('get'),
  scan: make('scan'),
  keys: make('keys'),
});

/** The reads of one kind on one connection. */
interface Queue {
  readonly port: Port;
  /** An item is emptied when it starts. The Set's discarded tables would keep its response alive for long. */
  readonly waiting: Set<{ start: (() => void) | undefined }>;
  free: number;
  /** Whether it is in the lane's line, or waits for room in its port. */
  lined: boolean;
}

/** Starts an account's reads of one kind. Its connections take turns, and one with unsent responses waits. */
class Lane {
  readonly #ready: Queue[] = [];
  readonly #perConnection: number;
  #free: number;

  constructor(kind: Kind, heapBytes: number) {
    const scale = Math.min(scaleMax[kind], Math.max(1, Math.floor(heapBytes / 2 ** 28)));
    this.#free = scale * readsPerAccount[kind];
    this.#perConnection = scale * readsPerConnection[kind];
  }

  turns(port: Port): ReadTurn {
    const waiting: Queue['waiting'] = new Set();
    const queue: Queue = { port, waiting, free: this.#perConnection, lined: false };
    let gone: CoterieError | undefined;
    const leave = <T>(settle: (result: T) => void, result: T): void => {
      settle(result);
      queue.free++;
      this.#free++;
      this.#offer(queue);
    };
    const refuse = (): Promise<never> =>
      Promise.reject((gone ??= new CoterieError('ERR_CLOSED', { message: 'the client has disconnected' })));
    return (read, resolve, reject) => {
      const start = (): void =>
        void (port.whyClosed === undefined ? read() : refuse()).then(
          (value) => leave(resolve, value),
          (error: unknown) => leave(reject, error),
        );
      if (this.#isClear(queue)) {
        queue.free--;
        this.#free--;
        start();
        return undefined;
      }
      const item = { start };
      waiting.add(item);
      this.#offer(queue);
      return () => waiting.delete(item);
    };
  }

  /** Whether a new read would start at once, so that it need not be queued. */
  #isClear({ port, free, waiting }: Queue): boolean {
    const noneWaits = waiting.size === 0 && this.#ready.length === 0;
    return noneWaits && free > 0 && this.#free > 0 && port.room?.() === undefined;
  }

  #offer(offered: Queue): void {
    this.#line(offered);
    while (this.#free > 0 && this.#ready.length > 0) {
      const queue = this.#ready.shift()!;
      const room = queue.port.room?.();
      if (room !== undefined) {
        void room.then(() => {
          queue.lined = false;
          this.#offer(queue);
        });
        continue;
      }
      queue.lined = false;
      const [item] = queue.waiting;
      if (item === undefined) continue;
      const start = item.start!;
      item.start = undefined;
      queue.waiting.delete(item);
      queue.free--;
      this.#free--;
      this.#line(queue);
      start();
    }
  }

  #line(queue: Queue): void {
    if (queue.lined || queue.free === 0 || queue.waiting.size === 0) return;
    queue.lined = true;
    this.#ready.push(queue);
  }
}

/** What the connections of one account share: slots for reads, and memory for open requests. */
export class AccountLoad {
  readonly lanes: Readonly<Record<Kind, Lane>>;
  /** The values of the messages that its feeds have queued. */
  readonly messages = new Map<Uint8Array, { feeds: number; readonly release: () => void }>();
  readonly #max: SharedLimits & { readonly accountBytes: number };
  readonly #used = { accountBytes: 0, watches: 0, revisionWaiters: 0 };
  /** One error serves a whole flood: a stack trace costs more than a request. */
  readonly #refusals: Partial<Record<Limit, CoterieError>> = {};

  constructor(heapBytes: number, { watches, revisionWaiters }: Partial<SharedLimits> = {}) {
    this.lanes = byKind((kind) => new Lane(kind, heapBytes));
    const accountBytes = Math.floor(heapBytes / 4);
    this.#max = { accountBytes, watches: accountPartOf(watches), revisionWaiters: accountPartOf(revisionWaiters) };
  }

  fits(bytes: number, share: number): boolean {
    return this.#used.accountBytes + bytes <= share * this.#max.accountBytes;
  }

  /**
   * Counts bytes that stay in memory for a client, and one use of a shared limit.
   *
   * @param share the part of the account's memory that may be in use afterwards
   * @returns the function that releases them
   * @throws CoterieError ERR_OVERLOADED
   */
  hold(bytes: number, share = 1, limit?: keyof SharedLimits): () => void {
    const used = this.#used;
    if (!this.fits(bytes, share)) throw this.#refusal('accountBytes');
    if (limit !== undefined && used[limit] >= this.#max[limit]) throw this.#refusal(limit);
    used.accountBytes += bytes;
    if (limit !== undefined) used[limit]++;
    return () => {
      used.accountBytes -= bytes;
      if (limit !== undefined) used[limit]--;
    };
  }

  #refusal(limit: Limit): CoterieError {
    const message = `this account's open requests have used their share of ${this.#max[limit]} (limit ${limit})`;
    return (this.#refusals[limit] ??= new CoterieError('ERR_OVERLOADED', { message, outcome: 'not-applied' }));
  }
}

/** Paces the reads of one connection, so that responses are read from the store no faster than they are sent. */
export class ClientReads {
  readonly #account: AccountLoad;
  readonly turns: Readonly<Record<Kind, ReadTurn>>;
  readonly #revision: () => number;
  #controls = 0;

  /** @param revision the member's current one */
  constructor(account: AccountLoad, port: Port, revision = (): number => Infinity) {
    this.#account = account;
    this.#revision = revision;
    this.turns = byKind((kind) => account.lanes[kind].turns(port));
  }

  /** Counts the message that opens a call or stream, as {@link AccountLoad.hold} does. */
  readonly hold = (message: unknown): (() => void) => {
    const { method, request } = message as { method: string; request?: { minRevision?: number } | null };
    const bytes = sizeOf(message);
    if (method === 'watch') return this.#account.hold(openBytes.watch + bytes, shares.watch, 'watches');
    if (method === 'channelSend') return this.#account.hold(openBytes.other + bytes, shares.piece);
    const exempt = control.methods.has(method) && this.#controls < control.open && bytes <= control.messageBytes;
    const waits = (request?.minRevision ?? 0) > this.#revision();
    if (!exempt) return this.#account.hold(openBytes.other + bytes, 1, waits ? 'revisionWaiters' : undefined);
    this.#controls++;
    return () => this.#controls--;
  };

  /** @param freePart the part of the channels' memory that must remain free */
  fitsChannels(bytes: number, freePart = 0): boolean {
    return this.#account.fits(bytes, shares.channels * (1 - freePart));
  }

  /** Counts the queues and subscriptions of a feed. `fitsChannels` has allowed them, so this never refuses. */
  holdChannels(bytes: number): () => void {
    return this.#account.hold(bytes, Infinity);
  }

  /** Counts a message's value once for the account. @returns what releases it, or undefined if it does not fit */
  shareMessage(value: Uint8Array): (() => void) | undefined {
    const { messages } = this.#account;
    if (!messages.has(value) && !this.fitsChannels(value.length)) return undefined;
    const held = messages.get(value) ?? { feeds: 0, release: this.holdChannels(value.length) };
    messages.set(value, held);
    held.feeds++;
    return () => {
      if (--held.feeds > 0) return;
      messages.delete(value);
      held.release();
    };
  }

  inTurn<T>(kind: Kind, read: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => void this.turns[kind](read, resolve, reject));
  }

  /**
   * Paces a stream that scans the store. The scan keeps its last page until the next one is read.
   *
   * @param options `endsScan`: whether an item is the last that comes from the scan. `reopen`: continues after an item,
   *   so that a scan whose page does not fit can be closed while it is idle
   */
  pages<T>(
    first: EngineStream<T>,
    { endsScan, reopen }: { endsScan?: (item: T) => boolean; reopen?: (last: T) => () => EngineStream<T> },
  ): EngineStream<T> {
    let stream: EngineStream<T> | (() => EngineStream<T>) = first;
    let scanning = true;
    let release: (() => void) | undefined;
    const page = async (): Promise<readonly T[] | undefined> => {
      if (typeof stream === 'function' && !scanning) return undefined;
      release?.();
      release = undefined;
      // A scan that cannot be closed is refused before a page is read, or each refusal would leave garbage.
      if (reopen === undefined) this.#account.hold(2 * replicatedLimits.valueBytes)();
      const open = (stream = typeof stream === 'function' ? stream() : stream);
      const items = await open.next();
      if (items === undefined || (endsScan !== undefined && items.some(endsScan))) scanning = false;
      if (!scanning) return items;
      // LevelDB's iterator has a copy of the page. For an iteration, `shares.page` allows for that.
      const bytes = openBytes.other + sizeOf(items) * (reopen === undefined ? 2 : 1);
      if (reopen === undefined || this.#account.fits(bytes, shares.page)) release = this.#account.hold(bytes);
      else {
        open.close();
        stream = reopen(items!.at(-1)!);
      }
      return items;
    };
    return {
      next: () => (scanning || typeof stream === 'function' ? this.inTurn('scan', page) : stream.next()),
      close: () => {
        scanning = false;
        release?.();
        release = undefined;
        if (typeof stream !== 'function') stream.close();
      },
    };
  }
}

/** About the memory that plain data takes. */
export function sizeOf(data: unknown): number {
  if (typeof data === 'string') return 16 + data.length;
  if (typeof data !== 'object' || data === null) return 8;
  if (isUint8Array(data)) return 100 + data.length;
  let bytes = 56;
  if (Array.isArray(data)) for (const item of data) bytes += sizeOf(item);
  else for (const name in data) bytes += name.length + sizeOf((data as Record<string, unknown>)[name]);
  return bytes;
}

/** The bytes per response. With one 64 KiB page per round trip, a distant client would get about 1 MB/s. */
const responseBytes = 2 ** 20;

/** Groups a backup's pages into responses. Nothing is read before the client asks for it. */
export function backupPieces(chunks: EngineStream<BackupChunk>): EngineStream<Uint8Array> {
  let reading = false;
  return {
    next: async () => {
      // Concurrent requests would interleave pages, and multiply the memory that one client can hold.
      if (reading) throw invalid('request', 'for the next part of a backup came before the previous response');
      reading = true;
      const pieces: Uint8Array[] = [];
      for (let size = 0; size < responseBytes;) {
        const next = await chunks.next();
        if (next === undefined) break;
        for (const { bytes } of next) {
          pieces.push(bytes);
          size += bytes.length;
        }
      }
      reading = false;
      return pieces.length === 0 ? undefined : pieces;
    },
    close: () => chunks.close(),
  };
}
