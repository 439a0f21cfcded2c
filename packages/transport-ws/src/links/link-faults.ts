import type { LinkFault } from '@coterie/raft';

/** Beats that a link may be one-way: the other side's wait between two dials is over by then. */
const oneWayBeats = 2;

interface Standing {
  /** Undefined until the first dial has ended. */
  connected: boolean | undefined;
  /** Whether a dial has ever succeeded: the address is right, whatever becomes of the peer. */
  reached: boolean;
  dial: LinkFault | undefined;
  /** What was seen of the peer beside our own dials; forgotten when it was not seen again for a while. */
  seen: { readonly fault: LinkFault; readonly proven: boolean; beatsLeft: number } | undefined;
  oneWay: number;
  callsFrom: string | undefined;
  told: string | undefined;
}

const nothingTold = undefined;
const inOrder = '';

/**
 * What is wrong with the link to each listed peer, from all that is seen of it: the one most telling fault. One entry a
 * peer, whoever knocks.
 */
export class LinkFaults {
  readonly #beatsMax: number;
  readonly #tell: (id: number, fault: LinkFault | undefined) => void;
  readonly #standings = new Map<number, Standing>();

  /** @param beatsMax how many beats of the heart something that was seen once is held for true */
  constructor(beatsMax: number, tell: (id: number, fault: LinkFault | undefined) => void) {
    this.#beatsMax = beatsMax;
    this.#tell = tell;
  }

  of(id: number): LinkFault | undefined {
    const standing = this.#standings.get(id);
    return standing === undefined ? undefined : worst(standing);
  }

  has(id: number): boolean {
    return this.#standings.has(id);
  }

  add(id: number): void {
    this.#standings.set(id, {
      connected: undefined,
      reached: false,
      dial: undefined,
      seen: undefined,
      oneWay: 0,
      callsFrom: undefined,
      told: nothingTold,
    });
  }

  remove(id: number): void {
    this.#standings.delete(id);
  }

  /** The peer is looked for at another address from now on. */
  moved(id: number): void {
    const standing = this.#standings.get(id);
    if (standing !== undefined) standing.reached = false;
  }

  /** Our dial ended so. */
  dialled(id: number, fault: LinkFault | undefined): void {
    this.#change(id, (standing) => {
      standing.connected = fault === undefined;
      standing.reached ||= standing.connected;
      // It is up, and we have never got there: told from a peer that is merely down. One that stops may refuse us while
      // its own connection is still closing.
      const { callsFrom, reached } = standing;
      standing.dial = fault === undefined || callsFrom === undefined || reached ? fault : { ...fault, callsFrom };
      standing.oneWay = 0;
    });
  }

  /**
   * A process of this peer's name has shown this.
   * @param proven whether it may say so: anybody who reaches the port can use a name
   * @returns whether it is what the link is said to suffer from
   */
  seen(id: number, fault: LinkFault, proven: boolean): boolean {
    this.#change(id, (standing) => {
      if (standing.seen?.proven === true && !proven) return;
      // Whoever shares a name disturbs more than it says.
      if (standing.seen?.fault.reason === 'name-taken' && fault.reason !== 'name-taken') return;
      standing.seen = { fault, proven, beatsLeft: this.#beatsMax };
    });
    return this.of(id)?.detail === fault.detail;
  }

  /** The peer has made a connection of its own that is in order, or has none any more. */
  heard(id: number, callsFrom: string | undefined): void {
    this.#change(id, (standing) => {
      standing.callsFrom = callsFrom;
      if (callsFrom === undefined) {
        if (standing.dial !== undefined) standing.dial = withoutCaller(standing.dial);
        return;
      }
      standing.oneWay = 0;
      if (standing.seen?.fault.reason !== 'name-taken') standing.seen = undefined;
    });
  }

  /** @param heard whether the peer has a connection on which it sends to us */
  beat(id: number, heard: boolean): void {
    this.#change(id, (standing) => {
      if (standing.seen !== undefined && --standing.seen.beatsLeft <= 0) standing.seen = undefined;
      standing.oneWay = heard || standing.connected !== true ? 0 : standing.oneWay + 1;
    });
  }

  #change(id: number, change: (standing: Standing) => void): void {
    const standing = this.#standings.get(id);
    if (standing === undefined) return;
    change(standing);
    const fault = worst(standing);
    if (fault === undefined && standing.connected !== true) return;
    const text = fault === undefined ? inOrder : `${fault.reason} ${fault.detail} ${fault.callsFrom ?? ''}`;
    if (text === standing.told) return;
    standing.told = text;
    this.#tell(id, fault);
  }
}

function withoutCaller({ callsFrom: _, ...fault }: LinkFault): LinkFault {
  return fault;
}

function worst({ connected, dial, seen, oneWay }: Standing): LinkFault | undefined {
  // What the peer says itself tells more than how it refuses us; where we have reached it, others may use its name.
  const { reason } = seen?.fault ?? {};
  const outranks =
    connected !== true || (seen?.proven === true && (reason === 'name-taken' || reason === 'misdirected'));
  if (seen !== undefined && outranks) return seen.fault;
  if (dial !== undefined) return dial;
  if (oneWay < oneWayBeats) return undefined;
  return { reason: 'one-way', detail: "it accepts this peer's connection but does not connect back" };
}
