import type { BinaryKey } from '../../command/binary-key.js';
import type { KvEngine } from '../../engine/engine.js';
import type { Target } from './targets.js';

/**
 * A call waits for the end of the one before it in a line. If both are of one kind, it waits only for its start:
 *
 * - The engine keeps single requests (`write`) in order.
 * - Consecutive expires order themselves, in `runExpire`.
 * - The `batched steps` of a recipe order themselves.
 *
 * Updates always wait for the end. Otherwise `n` of them would need up to `n²` writes. So do other `steps`, because the
 * engine answers their reads in any order.
 */
export type CallKind = 'write' | 'update' | 'expire' | 'steps' | 'batched steps' | 'read' | 'barrier' | 'flush';

/** What consecutive updates of one key have in common. */
export interface SharedRead {
  /** How many updates have been called. Each has its number in this count. */
  calls: number;
  /** The last read, which began after this many calls. An update must drop it before it writes. */
  last?: { readonly calls: number; readonly result: Awaited<ReturnType<KvEngine['get']>> } | undefined;
}

/** What an expire writes. */
export interface Expiry {
  readonly ttlMs: number;
  /** Identifies the conditions of its write. Only an expire with the same ones can write in its place. */
  readonly fence: object | undefined;
}

/** The position of a call in a line. */
interface Place {
  readonly call: Call;
  readonly line: Line;
  prev: Place | undefined;
  next: Place | undefined;
}

/** Pending calls, oldest first. It is linked, so that a call that is given up can leave from the middle at once. */
export class Line {
  last: Place | undefined;

  /**
   * @param name a key, or the id of a lease
   * @param ordersStarts whether each call waits only for the start of the one before it, whatever their kinds
   */
  constructor(
    readonly name?: BinaryKey | number,
    readonly ordersStarts = false,
  ) {}
}

/**
 * A pending call that may change keys, or a read that holds such calls. It waits only for earlier calls, so there is no
 * cycle.
 */
export class Call {
  /** Most calls never join a line. */
  places: Place[] | undefined;
  shared: SharedRead | undefined;
  expiry: Expiry | undefined;
  /** Set while the call waits for its turn. */
  onTurn: (() => void) | undefined;
  hasStarted = false;
  /** Its place in a `LinkedList`. */
  list: object | undefined;
  previous: Call | undefined;
  next: Call | undefined;
  /** The places at which it may still have to wait. */
  private gates: Place[] | undefined;
  /** The calls that it still waits for outside any line, and those that wait for it so. */
  private leaders: Set<Call> | undefined;
  private followers: Set<Call> | undefined;

  /** @param changed what it may change */
  constructor(
    readonly kind: CallKind,
    readonly changed: readonly Target[],
  ) {}

  get hasTurn(): boolean {
    const { gates, leaders } = this;
    if (leaders !== undefined && leaders.size > 0) return false;
    if (gates === undefined) return true;
    while (gates.length > 0 && isOpen(gates.at(-1)!)) gates.pop();
    return gates.length === 0;
  }

  /** Resolves when it has its turn. For a call that cannot be given up. */
  turn(): Promise<void> {
    return new Promise((resolve) => (this.hasTurn ? resolve() : (this.onTurn = resolve)));
  }

  /** Whether this call may start while an earlier one of its keys is still pending. */
  mayFollow(earlier: Call): boolean {
    return earlier.hasStarted && earlier.kind === this.kind && this.kind !== 'update' && this.kind !== 'steps';
  }

  /** Waits for one call, as if right behind it in a line. */
  follow(earlier: Call): void {
    if (this.mayFollow(earlier)) return;
    (this.leaders ??= new Set()).add(earlier);
    (earlier.followers ??= new Set()).add(this);
  }

  /** Whether it follows a call that an earlier one does not. */
  followsMoreThan(earlier: Call): boolean {
    return this.leaders !== undefined && [...this.leaders].some((call) => earlier.leaders?.has(call) !== true);
  }

  /** Waits in a line. */
  join(line: Line): void {
    const place = this.block(line);
    if (!isOpen(place)) this.gates = appended(this.gates, place);
  }

  /** Makes later calls of a line wait, without waiting there itself. */
  block(line: Line): Place {
    if (line.last?.call === this) return line.last;
    const place: Place = { call: this, line, prev: line.last, next: undefined };
    if (line.last !== undefined) line.last.next = place;
    this.places = appended(this.places, place);
    return (line.last = place);
  }

  start(): void {
    this.hasStarted = true;
    if (this.places !== undefined) for (const { next } of this.places) wake(next?.call);
    if (this.followers !== undefined) for (const call of this.followers) if (call.mayFollow(this)) this.release(call);
  }

  leaveLines(): void {
    for (const { line, prev, next } of this.places ?? []) {
      if (prev !== undefined) prev.next = next;
      if (next !== undefined) next.prev = prev;
      else line.last = prev;
      wake(next?.call);
    }
    if (this.leaders !== undefined) for (const call of this.leaders) call.followers!.delete(this);
    if (this.followers !== undefined) for (const call of this.followers) this.release(call);
    // The call may outlive this, and must not keep its neighbors in memory.
    this.places = this.gates = this.leaders = undefined;
  }

  private release(follower: Call): void {
    this.followers!.delete(follower);
    follower.leaders!.delete(this);
    wake(follower);
  }
}

/** Most of these lists are short, and `push` would reserve 16 more slots. */
function appended(places: Place[] | undefined, place: Place): Place[] {
  if (places === undefined) return [place];
  if (places.length < 4) return places.concat([place]);
  places.push(place);
  return places;
}

function isOpen({ call, line, prev }: Place): boolean {
  return prev === undefined || (line.ordersStarts ? prev.call.hasStarted : call.mayFollow(prev.call));
}

function wake(call: Call | undefined): void {
  if (call?.onTurn !== undefined && call.hasTurn) call.onTurn();
}
