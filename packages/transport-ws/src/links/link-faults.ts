import type { LinkFault } from '@coterie/raft';

/** Ticks after which a one-way link is a fault. The remote backoff has ended by then. */
const oneWayTicks = 2;

interface LinkHealth {
  /** Undefined until the first dial has ended. */
  connected: boolean | undefined;
  /** Whether a dial has ever succeeded, which shows that the address is right. */
  reached: boolean;
  dial: LinkFault | undefined;
  /** A fault observed outside our own dials. It expires unless it is observed again. */
  seen: { readonly fault: LinkFault; readonly proven: boolean; ticksLeft: number } | undefined;
  oneWay: number;
  callsFrom: string | undefined;
  /** Empty for a healthy link. Undefined before the first report. */
  reported: string | undefined;
}

/**
 * Combines all observations about each link into its most informative fault. There is one entry per listed peer, so
 * unauthenticated clients cannot grow it.
 */
export class LinkFaults {
  readonly #ticksMax: number;
  readonly #report: (id: number, fault: LinkFault | undefined) => void;
  readonly #links = new Map<number, LinkHealth>();

  /** @param ticksMax the keepalive ticks after which an observed fault expires */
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
      reported: undefined,
    });
  }

  remove(id: number): void {
    this.#links.delete(id);
  }

  /** The peer's address has changed. */
  moved(id: number): void {
    const health = this.#links.get(id);
    if (health !== undefined) health.reached = false;
  }

  /** Records the result of an outgoing dial. */
  dialled(id: number, fault: LinkFault | undefined): void {
    this.#change(id, (health) => {
      health.connected = fault === undefined;
      health.reached ||= health.connected;
      // The peer connects to us but we never reached it, so it is not merely down. `reached` excludes a stopping peer,
      // which may refuse us while its own connection is still closing.
      const { callsFrom, reached } = health;
      health.dial = fault === undefined || callsFrom === undefined || reached ? fault : { ...fault, callsFrom };
      health.oneWay = 0;
    });
  }

  /**
   * Records a fault of a process that uses this peer's name.
   * @param proven whether the process authenticated; any client can claim a name
   * @returns whether this is now the link's reported fault
   */
  seen(id: number, fault: LinkFault, proven: boolean): boolean {
    this.#change(id, (health) => {
      if (health.seen?.proven === true && !proven) return;
      // A duplicate name causes the other faults, so it takes precedence.
      if (health.seen?.fault.reason === 'name-taken' && fault.reason !== 'name-taken') return;
      health.seen = { fault, proven, ticksLeft: this.#ticksMax };
    });
    return this.of(id)?.detail === fault.detail;
  }

  /** Records the source address of the peer's incoming connection, or `undefined` when it closes. */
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

  /** @param heard whether there is an incoming connection from the peer */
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
    const text = fault === undefined ? '' : `${fault.reason} ${fault.detail} ${fault.callsFrom ?? ''}`;
    if (text === health.reported) return;
    health.reported = text;
    this.#report(id, fault);
  }
}

function withoutCaller({ callsFrom: _, ...fault }: LinkFault): LinkFault {
  return fault;
}

function worst({ connected, dial, seen, oneWay }: LinkHealth): LinkFault | undefined {
  // The peer's hello explains more than its refusal of our dial. But if our dial succeeds, the hello may come from
  // another process that uses its name.
  const { reason } = seen?.fault ?? {};
  const outranks =
    connected !== true || (seen?.proven === true && (reason === 'name-taken' || reason === 'misdirected'));
  if (seen !== undefined && outranks) return seen.fault;
  if (dial !== undefined) return dial;
  if (oneWay < oneWayTicks) return undefined;
  return { reason: 'one-way', detail: "it accepts this peer's connection but does not connect back" };
}
