import type { CallControl } from '../../engine/engine.js';
import { notSent } from '../outcome.js';
import { LinkedList } from '../runtime/linked-list.js';
import { Call } from './line.js';
import type { Probe, Waits } from './waits.js';

interface Limits {
  readonly control: CallControl;
  readonly probe: Probe;
}

interface Member {
  readonly fence: object | undefined;
  wake?: () => void;
  /** The result of the later expire that has written in its place. */
  result?: unknown;
  list: object | undefined;
  previous: Member | undefined;
  next: Member | undefined;
}

/** The lane in which the expires behind a call must wait. */
const lanes = new WeakMap<Call, ExpireLane>();

/**
 * Runs an expire whose turn has come, so that only expires are before it in the line of its key. If they all have its
 * TTL, their order has no effect, and it runs at once.
 */
export function runExpire<T>(call: Call, waits: Waits, limits: Limits, steps: () => Promise<T>): Promise<T> {
  const { ttlMs, fence } = call.expiry!;
  const before = call.places!.find(({ line }) => line.name === call.changed[0])!.prev;
  if (before === undefined) return steps();
  let lane = lanes.get(before.call);
  if (lane === undefined) {
    if (before.call.expiry!.ttlMs === ttlMs) return steps();
    const running = [before.call];
    for (let place = before.prev; place !== undefined; place = place.prev) running.push(place.call);
    lane = new ExpireLane(waits, running);
    for (const earlier of running) lanes.set(earlier, lane);
  }
  lanes.set(call, lane);
  return lane.run(fence, limits, steps);
}

/**
 * Consecutive expires of one key with different TTLs. One writes at a time. Of those that have waited meanwhile, only
 * the last one writes, and the others count as applied just before it. If it fails, the one before it writes instead.
 */
class ExpireLane {
  readonly #waits: Waits;
  readonly #members = new LinkedList<Member>();
  #writer: Member | undefined;
  #isOpen = false;

  /** @param running the expires that must end first */
  constructor(waits: Waits, running: readonly Call[]) {
    this.#waits = waits;
    const barrier = new Call('barrier', []);
    for (const call of running) barrier.follow(call);
    void barrier.turn().then(() => {
      this.#isOpen = true;
      this.#advance();
    });
  }

  async run<T>(fence: object | undefined, { control, probe }: Limits, steps: () => Promise<T>): Promise<T> {
    const members = this.#members;
    const member: Member = { fence, list: undefined, previous: undefined, next: undefined };
    const listen = (wake: () => void): void => {
      member.wake = wake;
      members.add(member);
      this.#advance();
    };
    try {
      await this.#waits.until(listen, control, probe).catch((error: unknown) => {
        throw notSent(error);
      });
      if (member !== this.#writer) return member.result as T;
      const result = await steps();
      for (let earlier = members.first!; earlier !== member; earlier = members.first!) {
        earlier.result = result;
        members.delete(earlier);
        earlier.wake!();
      }
      return result;
    } finally {
      this.#leave(member);
    }
  }

  #leave(member: Member): void {
    const { previous } = member;
    this.#members.delete(member);
    if (member !== this.#writer) return;
    this.#writer = previous;
    if (previous === undefined) this.#advance();
    else previous.wake!();
  }

  #advance(): void {
    let last = this.#members.first;
    if (!this.#isOpen || this.#writer !== undefined || last === undefined) return;
    while (last.next !== undefined && last.next.fence === last.fence) last = last.next;
    this.#writer = last;
    last.wake!();
  }
}
