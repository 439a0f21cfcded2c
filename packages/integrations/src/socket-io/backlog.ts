import { monotonicNow } from '@coterie/system';

/** A broadcast that a client may have missed. */
export interface Kept {
  readonly sender: string;
  readonly sequence: number;
  readonly namespace: string;
  readonly rooms: readonly string[];
  readonly except: readonly string[];
  /** The whole message. As a string, it would retain the batch that it was cut from. */
  readonly json: Uint8Array;
}

/**
 * What a client has received. A server delivers its own broadcasts before they are committed, so that is the log up to
 * `position`, and the broadcasts of `sender` up to `sequence`.
 */
export interface Offset {
  readonly position: bigint;
  readonly sender: string;
  readonly sequence: number;
}

/** A client's rooms, each with the offset at which it joined. A session that 0.4.0 stored has no offsets. */
export type Rooms = Map<string, Offset | undefined>;

const isAfter = (offset: Offset | undefined, { sender, sequence }: Kept, position: bigint): boolean =>
  offset === undefined || (sender === offset.sender ? sequence > offset.sequence : position > offset.position);

/**
 * A position as it is stored, which `BigInt` reads back. After a restore it exceeds the safe integers. It is then
 * hexadecimal, so that it differs from the rounded decimal of a server up to 0.9.0, which must not be accepted.
 */
export const storedPosition = (position: bigint): number | string =>
  position <= Number.MAX_SAFE_INTEGER ? Number(position) : `0x${position.toString(16)}`;

/** The form in which a client stores an offset. */
export const offsetText = ({ position, sender, sequence }: Offset): string =>
  `${storedPosition(position)}-${sender}-${sequence}`;

/** @param text comes from a client */
export function parseOffset(text: string): Offset | undefined {
  const [, position, sender, sequence] = /^(\d{1,16}|0x[\da-f]{14,16})-(\w{1,32})-(\d{1,16})$/.exec(text) ?? [];
  return sender === undefined ? undefined : { position: BigInt(position!), sender, sequence: Number(sequence) };
}

/** The most memory of a backlog, in bytes. */
export const backlogMax = 64 * 2 ** 20;
const sizeOf = ({ json, rooms, except }: Kept): number => json.length + 48 * (rooms.length + except.length) + 384;

/** The recent broadcasts of all servers, for connection state recovery. */
export class Backlog {
  /** This server's broadcasts that it has not yet seen in the log, by sequence. */
  readonly uncommitted = new Map<number, Kept>();
  readonly keepMs: number;
  #entries: ({ readonly kept: Kept; readonly position: bigint; readonly atMs: number } | undefined)[] = [];
  #first = 0;
  #size = 0;
  /** No broadcast after this position is missing. Undefined before the first reset. */
  #completeAfter: bigint | undefined;

  constructor(keepMs: number) {
    this.keepMs = keepMs;
  }

  /** Starts again, with the broadcasts after this position. */
  reset(position: bigint): void {
    [this.#entries, this.#first, this.#size, this.#completeAfter] = [[], 0, 0, position];
  }

  /** Called when a broadcast of this server is seen in the log. Earlier ones can no longer follow. */
  committed(sequence: number): void {
    for (const each of this.uncommitted.keys()) {
      if (each > sequence) break;
      this.uncommitted.delete(each);
    }
  }

  add(kept: Kept, position: bigint): void {
    const atMs = monotonicNow();
    this.#entries.push({ kept, position, atMs });
    this.#size += sizeOf(kept);
    for (let oldest; (oldest = this.#entries[this.#first]) !== undefined; this.#entries[this.#first++] = undefined) {
      if (this.#size <= backlogMax && oldest.atMs > atMs - this.keepMs) break;
      this.#size -= sizeOf(oldest.kept);
      this.#completeAfter = oldest.position;
    }
    if (this.#first > this.#entries.length / 2) [this.#entries, this.#first] = [this.#entries.slice(this.#first), 0];
  }

  /**
   * The broadcasts that a client has missed, each with its offset, or undefined if some are no longer known.
   *
   * @param position how far this server has read the log
   */
  missed(offset: Offset, position: bigint, namespace: string, rooms: Rooms): [Kept, Offset][] | undefined {
    if (offset.position < (this.#completeAfter ?? Infinity) || offset.position > position) return undefined;
    const isMissed = (kept: Kept, keptAt: bigint): boolean =>
      kept.namespace === namespace &&
      isAfter(offset, kept, keptAt) &&
      (kept.rooms.length === 0 ||
        kept.rooms.some((room) => rooms.has(room) && isAfter(rooms.get(room), kept, keptAt))) &&
      !kept.except.some((room) => rooms.has(room));
    const missed: [Kept, Offset][] = [];
    for (let at = this.#entries.length - 1; (this.#entries[at]?.position ?? -1) > offset.position; at--) {
      const entry = this.#entries[at]!;
      if (isMissed(entry.kept, entry.position)) missed.push([entry.kept, { ...offset, position: entry.position }]);
    }
    missed.reverse();
    for (const kept of this.uncommitted.values())
      if (isMissed(kept, position + 1n))
        missed.push([kept, { position, sender: kept.sender, sequence: kept.sequence }]);
    return missed;
  }
}
