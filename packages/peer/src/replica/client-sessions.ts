import { CoterieError } from '@coterie/errors';
import { keptForm, type RawEntry, replicatedLimits } from '@coterie/kv/commands';
import type { EngineStream } from '@coterie/kv';
import type { KeptOutcome, SessionListener, SessionLookup, SessionEvent } from '@coterie/session';

/** The most undelivered events per client. Beyond it the stream ends, and the client resubscribes. */
const eventsMax = 3 * replicatedLimits.openOperations;

/** The stream of session events for one client connection. */
export class SessionSubscriber implements EngineStream<SessionEvent> {
  readonly #host: ClientSessions;
  readonly #sessions = new Set<number>();
  #nonce: string | undefined;
  #events: SessionEvent[] = [];
  #resultBytes = 0;
  #wake: (() => void) | undefined;
  #ended: { readonly error: CoterieError | undefined } | undefined;

  constructor(host: ClientSessions) {
    this.#host = host;
  }

  /** The latest session that it has claimed. */
  get nonce(): string | undefined {
    return this.#nonce;
  }

  /** Follows the session of this nonce, whenever it is opened. */
  claim(nonce: string): void {
    this.#nonce = nonce;
    this.#host.claimed(nonce, this);
  }

  owns(session: number): boolean {
    return this.#sessions.has(session);
  }

  has(session: number, is: boolean): void {
    if (is) this.#sessions.add(session);
    else this.#sessions.delete(session);
  }

  tell(event: SessionEvent): void {
    if (this.#ended !== undefined) return;
    this.#events.push(this.#withinBudget(event));
    if (this.#events.length > eventsMax) {
      this.#events = [];
      const message = `more than ${eventsMax} responses are waiting for a client that is not reading them`;
      this.end(new CoterieError('ERR_OVERLOADED', { message }));
      return;
    }
    this.#wake?.();
    this.#wake = undefined;
  }

  async next(): Promise<readonly SessionEvent[] | undefined> {
    if (this.#events.length === 0) {
      if (this.#ended?.error !== undefined) throw this.#ended.error;
      // An entry is applied synchronously, so the outcomes of all its commands go into one response.
      if (this.#ended === undefined) await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    return this.#events.length > 0 ? this.#take() : undefined;
  }

  close(): void {
    this.end();
  }

  end(error?: CoterieError): void {
    if (this.#ended !== undefined) return;
    this.#ended = { error };
    this.#host.left(this, this.#sessions);
    this.#wake?.();
  }

  /** Beyond `resultBytes` of undelivered entries, the client reads them from history, as after a reconnect. */
  #withinBudget(event: SessionEvent): SessionEvent {
    if (event.kind !== 'settled' || typeof event.outcome === 'string') return event;
    const bytes = returnedBytes(event.outcome);
    const full = bytes > 0 && this.#resultBytes > 0 && this.#resultBytes + bytes > replicatedLimits.resultBytes;
    if (full)
      return { kind: 'state', session: event.session, last: event.sequence, outcomes: [keptForm(event.outcome)] };
    this.#resultBytes += bytes;
    return event;
  }

  #take(): readonly SessionEvent[] {
    this.#resultBytes = 0;
    const events = this.#events;
    this.#events = [];
    return events;
  }
}

type Returned = Partial<Record<'entries' | 'entry' | 'prev' | 'current', RawEntry | readonly RawEntry[]>>;

/** About the memory of the entries in a result. */
function returnedBytes(result: object): number {
  const { results, entries, entry, prev, current } = result as Returned & { readonly results?: readonly object[] };
  if (results !== undefined) return results.reduce<number>((sum, each) => sum + returnedBytes(each), 0);
  const found = entries ?? entry ?? prev ?? current;
  return found === undefined
    ? 0
    : [found].flat().reduce((sum, { key, value }) => sum + key.length + value.length + 200, 0);
}

const isRefusal = (outcome: KeptOutcome): boolean => typeof outcome === 'object' && outcome.kind === 'refused';

interface Machine {
  readonly sessions: SessionLookup;
  readonly revision: number;
}

/** Routes session events to the remote clients that are connected to this member. */
export class ClientSessions implements SessionListener {
  readonly #replica: Machine;
  readonly #byNonce = new Map<string, SessionSubscriber>();
  readonly #bySession = new Map<number, SessionSubscriber>();
  readonly #open = new Set<SessionSubscriber>();

  constructor(replica: Machine) {
    this.#replica = replica;
  }

  /** Not cached, because installing a snapshot replaces the table. */
  get #sessions(): SessionLookup {
    return this.#replica.sessions;
  }

  /** @param nonce of a session that was opened before, through any member */
  follow(nonce?: string): SessionSubscriber {
    const subscriber = new SessionSubscriber(this);
    this.#open.add(subscriber);
    if (nonce !== undefined) subscriber.claim(nonce);
    subscriber.tell(this.#stateOf(nonce));
    return subscriber;
  }

  claimed(nonce: string, subscriber: SessionSubscriber): void {
    // A client may reconnect before its old connection is known to be dead.
    this.#byNonce.set(nonce, subscriber);
    const session = this.#sessions.find(nonce);
    if (session !== undefined) this.#own(session, subscriber);
  }

  left(subscriber: SessionSubscriber, sessions: ReadonlySet<number>): void {
    this.#open.delete(subscriber);
    for (const session of sessions) if (this.#bySession.get(session) === subscriber) this.#bySession.delete(session);
    for (const [nonce, other] of this.#byNonce) if (other === subscriber) this.#byNonce.delete(nonce);
  }

  /** Ends all subscriptions when the replica stops. */
  close(reason: CoterieError): void {
    for (const subscriber of [...this.#open]) subscriber.end(reason);
  }

  opened(nonce: string, session: number | undefined, full = false): void {
    const subscriber = this.#byNonce.get(nonce);
    if (subscriber === undefined) return;
    if (session !== undefined) this.#own(session, subscriber);
    const known = session === undefined ? { last: 0 } : { session, last: this.#sessions.lastSequence(session) };
    subscriber.tell({ kind: 'opened', nonce, ...known, full });
  }

  settled(session: number, sequence: number, outcome: KeptOutcome): void {
    const event = { kind: 'settled', session, sequence, outcome } as const;
    this.#bySession.get(session)?.tell(isRefusal(outcome) ? { ...event, revision: this.#replica.revision } : event);
  }

  gap(session: number, expected: number, refused: number): void {
    this.#bySession.get(session)?.tell({ kind: 'gap', session, expected, refused });
  }

  ended(session: number): void {
    const subscriber = this.#bySession.get(session);
    this.#bySession.delete(session);
    subscriber?.has(session, false);
    subscriber?.tell({ kind: 'ended', session });
  }

  rebound(): void {
    for (const subscriber of this.#open) {
      if (subscriber.nonce !== undefined) subscriber.claim(subscriber.nonce);
      subscriber.tell(this.#stateOf(subscriber.nonce));
    }
  }

  #own(session: number, subscriber: SessionSubscriber): void {
    this.#bySession.get(session)?.has(session, false);
    this.#bySession.set(session, subscriber);
    subscriber.has(session, true);
  }

  #stateOf(nonce: string | undefined): SessionEvent {
    const session = nonce === undefined ? undefined : this.#sessions.find(nonce);
    if (session === undefined) return { kind: 'state', last: 0, outcomes: [] };
    const last = this.#sessions.lastSequence(session);
    const outcomes: KeptOutcome[] = [];
    for (let sequence = last; sequence > 0 && outcomes.length < replicatedLimits.openOperations; sequence--) {
      const outcome = this.#sessions.outcome(session, sequence);
      if (outcome === 'gone') break;
      outcomes.push(outcome);
    }
    const revision = outcomes.some(isRefusal) ? { revision: this.#replica.revision } : {};
    return { kind: 'state', session, last, outcomes: outcomes.reverse(), ...revision };
  }
}
