import { CoterieError, fromPlainError, hasCode, type ErrorCode } from '@coterie/errors';
import type { WriteRequest, WriteResult } from '@coterie/kv/commands';
import type { CallControl, EngineStream } from '@coterie/kv';
import type { SubmitResult } from '@coterie/raft';
import type {
  KeptOutcome,
  MemberEngine,
  Proposer,
  SessionListener,
  SessionLookup,
  SessionEvent,
  SessionReplica,
} from '@coterie/session';
import { inRootContext } from '@coterie/system';
import type { MemberPool } from './member-pool.js';
import type { ClientPorts, MemberLink } from './ports.js';
import { withCause } from './trouble.js';

/** What is said of the session as a whole, when a member begins to tell of it. */
type State = Extract<SessionEvent, { kind: 'state' }>;

type Ask = (ask: (engine: MemberEngine, control: CallControl) => Promise<WriteResult>) => Promise<WriteResult>;

const none: State = { kind: 'state', last: 0, outcomes: [] };
/** A refusal by the member counts for so long: then it is asked again. */
const refusedMs = 50;
/** The send window of a client. Further writes wait in the client, because a member would refuse them repeatedly. */
export const sentBytesMax: number = 8 << 20;

/**
 * The session of this client as the cluster keeps it, heard through whichever member it is connected to. A new member
 * begins with all that is known, as a snapshot does: so nothing is lost between two of them, and nothing done twice.
 */
export class RemoteSession implements SessionReplica, SessionLookup {
  /** The revision at which apply last refused a write of this history. A refusal reveals state, as a read does. */
  refusedAt = 0;
  readonly #pool: MemberPool;
  readonly #ports: ClientPorts;
  readonly #ask: Ask;
  readonly #forbidden = new Map<number, CoterieError>();
  #proposer: (SessionListener & Pick<Proposer, 'nonce' | 'open' | 'session' | 'leaderChanged'>) | undefined;
  #state = none;
  /** The last command that a member has reported as applied. */
  #settled: { readonly session: number; readonly sequence: number } | undefined;
  /** The member that takes commands and tells of them. */
  #attached: MemberLink | undefined;
  #attaching: MemberLink | undefined;
  #beginning = false;
  /** Of the latest session that any member was asked to open. */
  #offered: string | undefined;
  /** Why this client gets no session, if waiting does not help. */
  #shutOut: CoterieError | undefined;
  #refused: { readonly result: SubmitResult; readonly untilMs: number } | undefined;

  /** @param ask a read of any member, tried again where one is lost */
  constructor(pool: MemberPool, ports: ClientPorts, ask: Ask) {
    this.#pool = pool;
    this.#ask = ask;
    this.#ports = ports;
    pool.onLeader(() => {
      // What the member refused for want of a leader it takes now.
      this.#refused = undefined;
      this.#proposer?.leaderChanged();
    });
    pool.listen((link) => {
      if (link !== undefined) this.#shutOut = undefined;
      if (link === undefined) this.#attached = undefined;
      else if (this.#needed) void this.#attach(link);
    });
  }

  get sessions(): SessionLookup {
    return this;
  }

  /** Whose session it is. To be called once, before the first write. */
  follow(proposer: Proposer): void {
    this.#proposer = proposer;
  }

  listen(): void {
    // The proposer is told by name: it is asked for its nonce as well.
  }

  /** Drops all state of the session: it has ended, or belongs to a history that was replaced. */
  forget(): void {
    this.#state = none;
    this.#forbidden.clear();
    this.#settled = undefined;
    this.refusedAt = 0;
  }

  /** Adds the cause to the error of a write that timed out, if the client knows one. */
  why(error: unknown): unknown {
    if (!(error instanceof CoterieError) || !['ERR_NO_LEADER', 'ERR_TIMEOUT'].includes(error.code))
      return withCause(error, this.#pool);
    const known = { cause: error, outcome: error.outcome ?? 'unknown' };
    const refusal = this.#shutOut ?? this.#pool.refusal;
    if (refusal !== undefined) return new CoterieError(refusal.code, { ...known, message: refusal.message });
    return withCause(error, this.#pool);
  }

  /** Why a member refused a command, by its sequence. */
  errorOf(sequence: number, code: ErrorCode): CoterieError | undefined {
    const error = this.#forbidden.get(sequence);
    this.#forbidden.delete(sequence);
    // Nobody else gives up a command that somebody waits for; why it did was lost with the connection.
    if (error !== undefined || code !== 'ERR_ABORTED') return error;
    return new CoterieError('ERR_PERMISSION', {
      message: "this client's roles do not permit the write; the details were lost with a connection",
      outcome: 'not-applied',
    });
  }

  submit(commands: readonly Uint8Array[], traces?: unknown): SubmitResult {
    const link = this.#attached;
    const proposer = this.#proposer!;
    if (this.#attaching !== undefined && this.#attaching === this.#pool.current && proposer.session === 0) {
      // The opening of a session, which is all that there is to send without one, need not wait for its events.
      this.#offered = proposer.nonce;
      this.#attaching.engine.submit({ commands });
      return { ok: true };
    }
    if (link === undefined || link !== this.#pool.current) {
      void inRootContext(() => this.#begin());
      return { ok: false, reason: 'noLeader' };
    }
    if (this.#refused !== undefined) {
      if (this.#ports.clock.now() < this.#refused.untilMs) return this.#refused.result;
      this.#refused = undefined;
    }
    // On a slow connection, resends would pile up behind the copies that have not left this process yet.
    if ((link.backlogBytes ?? 0) >= sentBytesMax) return { ok: false, reason: 'overloaded' };
    this.#offered = proposer.nonce;
    link.engine.submit(traces === undefined ? { commands } : { commands, traces });
    return { ok: true };
  }

  recall(request: WriteRequest, kept: WriteResult): Promise<WriteResult> {
    return this.#ask((engine, control) => engine.recall({ request, kept }, control));
  }

  has(session: number): boolean {
    return this.#state.session === session;
  }

  find(nonce: string): number | undefined {
    return nonce === this.#proposer?.nonce ? this.#state.session : undefined;
  }

  lastSequence(session: number): number {
    return this.has(session) ? this.#state.last : 0;
  }

  outcome(session: number, sequence: number): KeptOutcome {
    const { last, outcomes } = this.#state;
    if (!this.has(session) || sequence > last) return 'not-seen';
    return outcomes[outcomes.length - 1 - (last - sequence)] ?? 'gone';
  }

  get #needed(): boolean {
    return this.#proposer !== undefined && (this.#proposer.open > 0 || this.#proposer.session !== 0);
  }

  async #begin(): Promise<void> {
    if (this.#beginning || this.#attaching !== undefined) return;
    this.#beginning = true;
    try {
      const link = await this.#pool.link('a session', { timeoutMs: 0 });
      this.#beginning = false;
      await this.#attach(link);
    } catch (error) {
      this.#beginning = false;
      // The proposer sends again, and its calls end by their own deadlines.
      if (error instanceof CoterieError && !error.retryable && !this.#pool.closed) this.#shutOut = error;
    }
  }

  async #attach(link: MemberLink): Promise<void> {
    if (this.#attached === link || this.#attaching === link) return;
    this.#attaching = link;
    const proposer = this.#proposer!;
    const { nonce } = proposer;
    let stream: EngineStream<SessionEvent> | undefined;
    try {
      // A session that no member has seen has no events to look up. This throws if the connection is already lost.
      stream = link.engine.session(nonce === undefined || nonce !== this.#offered ? {} : { nonce });
      // The first command goes out with it.
      if (proposer.session === 0) proposer.leaderChanged();
      for (;;) {
        const events = await stream.next();
        if (events === undefined || this.#pool.current !== link) return;
        if (this.#attaching === link) {
          this.#attaching = undefined;
          this.#attached = link;
          this.#shutOut = undefined;
        }
        // A subscription begins with a linearizable read, so its state cannot lack a write that has settled.
        const [state, settled] = [events[0], this.#settled];
        if (state?.kind === 'state' && settled && state.session === settled.session && state.last < settled.sequence) {
          this.#pool.rolledBack(link);
          if (this.#pool.current !== link) return;
        }
        for (const event of events) this.#tell(event);
      }
    } catch (error) {
      if (hasCode(error, 'ERR_FEATURE_LEVEL')) this.#shutOut = error;
      this.#ports.logger.debug({ error: String(error) }, 'the session is no longer responding');
    } finally {
      stream?.close();
      if (this.#attaching === link) this.#attaching = undefined;
      if (this.#attached === link) this.#attached = undefined;
    }
  }

  #tell(event: SessionEvent): void {
    const proposer = this.#proposer!;
    switch (event.kind) {
      case 'state':
        this.#state = event;
        if (event.session !== undefined) this.#settled = { session: event.session, sequence: event.last };
        this.refusedAt = event.revision ?? this.refusedAt;
        proposer.rebound();
        // What is open goes out at once, and does not wait for its next turn.
        proposer.leaderChanged();
        return;
      case 'opened':
        if (event.session !== undefined)
          this.#state = { kind: 'state', session: event.session, last: event.last, outcomes: [] };
        proposer.opened(event.nonce, event.session, event.full);
        return;
      case 'settled':
        this.#settled = event;
        this.refusedAt = event.revision ?? this.refusedAt;
        proposer.settled(event.session, event.sequence, event.outcome);
        return;
      case 'gap':
        proposer.gap(event.session, event.expected, event.refused);
        return;
      case 'ended':
        this.forget();
        proposer.ended(event.session);
        return;
      case 'refused':
        this.#refused = {
          result: { ok: false, reason: event.reason },
          untilMs: this.#ports.clock.now() + refusedMs,
        };
        // They are sent again, as whatever is behind a command that was lost; an opening has no place among them.
        if (event.sequence > 0) proposer.gap(proposer.session, event.sequence, event.sequence);
        else if (proposer.nonce !== undefined) proposer.opened(proposer.nonce, undefined);
        return;
      case 'forbidden':
        this.#forbidden.set(event.sequence, fromPlainError(event.error));
    }
  }
}
