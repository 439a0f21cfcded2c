import type { LinkFault } from '@coterie/raft';

/** Beats that a link may be one-way: the other side's wait between two dials is over by then. */
const oneWayTicks = 2;

interface LinkHealth {
  /** Undefined until the first dial has ended. */
  connected: boolean | undefined;
  /** Whether a dial has ever succeeded: the address is right, whatever becomes of the peer. */
  reached: boolean;
  dial: LinkFault | undefined;
  /** What was seen of the peer beside our own dials; forgotten when it was not seen again for a while. */
  seen: { readonly fault: LinkFault; readonly proven: boolean; ticksLeft: number } | undefined;
  oneWay: number;
  callsFrom: string | undefined;
  reported: string | undefined;
}

const nothingReported = undefined;
const healthy = '';

/**
 * What is wrong with the link to each listed peer, from all that is seen of it: the one most telling fault. One entry a
 * peer, whoever knocks.
 */
export class LinkFaults {
  readonly #ticksMax: number;
  readonly #report: (id: number, fault: LinkFault | undefined) => void;
  readonly #links = new Map<number, LinkHealth>();

  /** @param ticksMax how many beats of the heart something that was seen once is held for true */
  constructor(ticksMax: number, report: (id: number, fault: LinkFault | undefined) => void) {
    this.#ticksMax = ticksMax;
    this.#report = report;
  }

  of(id: number): LinkFault | undefined {
    const health = this.#links.get(id);
    return health === undefined ? undefined : worst(health);
  }

  has(id: number): boolean {
    return this.#links.has(id);
  }

  add(id: number): void {
    this.#links.set(id, {
      connected: undefined,
      reached: false,
      dial: undefined,
      seen: undefined,
      oneWay: 0,
      callsFrom: undefined,
      reported: nothingReported,
    });
  }

  remove(id: number): void {
    this.#links.delete(id);
  }

  /** The peer is looked for at another address from now on. */
  moved(id: number): void {
    const health = this.#links.get(id);
    if (health !== undefined) health.reached = false;
  }

  /** Our dial ended so. */
  dialled(id: number, fault: LinkFault | undefined): void {
    this.#change(id, (health) => {
      health.connected = fault === undefined;
      health.reached ||= health.connected;
      // It is up, and we have never got there: told from a peer that is merely down. One that stops may refuse us while
      // its own connection is still closing.
      const { callsFrom, reached } = health;
      health.dial = fault === undefined || callsFrom === undefined || reached ? fault : { ...fault, callsFrom };
      health.oneWay = 0;
    });
  }

  /**
   * A process of this peer's name has shown this.
   * @param proven whether it may say so: anybody who reaches the port can use a name
   * @returns whether it is what the link is said to suffer from
   */
  seen(id: number, fault: LinkFault, proven: boolean): boolean {
    this.#change(id, (health) => {
      if (health.seen?.proven === true && !proven) return;
      // Whoever shares a name disturbs more than it says.
      if (health.seen?.fault.reason === 'name-taken' && fault.reason !== 'name-taken') return;
      health.seen = { fault, proven, ticksLeft: this.#ticksMax };
    });
    return this.of(id)?.detail === fault.detail;
  }

  /** The peer has made a connection of its own that is in order, or has none any more. */
  heard(id: number, callsFrom: string | undefined): void {
    this.#change(id, (health) => {
      health.callsFrom = callsFrom;
      if (callsFrom === undefined) {
        if (health.dial !== undefined) health.dial = withoutCaller(health.dial);
        return;
      }
      health.oneWay = 0;
      if (health.seen?.fault.reason !== 'name-taken') health.seen = undefined;
    });
  }

  /** @param heard whether the peer has a connection on which it sends to us */
  tick(id: number, heard: boolean): void {
    this.#change(id, (health) => {
      if (health.seen !== undefined && --health.seen.ticksLeft <= 0) health.seen = undefined;
      health.oneWay = heard || health.connected !== true ? 0 : health.oneWay + 1;
    });
  }

  #change(id: number, change: (health: LinkHealth) => void): void {
    const health = this.#links.get(id);
    if (health === undefined) return;
    change(health);
    const fault = worst(health);
    if (fault === undefined && health.connected !== true) return;
    const text = fault === undefined ? healthy : `${fault.reason} ${fault.detail} ${fault.callsFrom ?? ''}`;
    if (text === health.reported) return;
    health.reported = text;
    this.#report(id, fault);
  }
}

function withoutCaller({ callsFrom: _, ...fault }: LinkFault): LinkFault {
  return fault;
}

function worst({ connected, dial, seen, oneWay }: LinkHealth): LinkFault | undefined {
  // What the peer says itself tells more than how it refuses us; where we have reached it, others may use its name.
  const { reason } = seen?.fault ?? {};
  const outranks =
    connected !== true || (seen?.proven === true && (reason === 'name-taken' || reason === 'misdirected'));
  if (seen !== undefined && outranks) return seen.fault;
  if (dial !== undefined) return dial;
  if (oneWay < oneWayTicks) return undefined;
  return { reason: 'one-way', detail: "it accepts this peer's connection but does not connect back" };
}
