import type { Kv } from '@coterie/kv';
import type { Call } from '../kernel/call.js';
import { leaseIsGone, mayBeApplied } from '../kernel/errors.js';
import type { Session } from '../kernel/session.js';
import { sessionsMax, type Sessions } from '../kernel/sessions.js';
import type { Schedule } from './job-state.js';
import type { JobSnapshot, Participant } from './job-view.js';

interface Announced {
  readonly session: Session;
  readonly id: string;
  readonly revision: number;
}

/** The key that shows other processes which schedule this one has for a job. It expires with the session. */
export class Participation {
  readonly #kv: Kv<string, unknown>;
  readonly #sessions: Sessions;
  readonly #prefix: string;
  readonly #onLost: () => void;
  #value: Participant;
  #announced: Announced | undefined;

  /** @param onLost called when the key's session has ended */
  constructor(kv: Kv<string, unknown>, sessions: Sessions, prefix: string, schedule: Schedule, onLost: () => void) {
    this.#kv = kv;
    this.#sessions = sessions;
    this.#prefix = prefix;
    this.#value = schedule;
    this.#onLost = onLost;
  }

  /** `'pending'`: the snapshot is older than the key. `'leading'`: no live participant has scheduled the job later. */
  role({ revision, participants }: JobSnapshot): 'missing' | 'pending' | 'leading' | 'following' {
    const announced = this.#announced;
    if (announced?.session.held !== true) return 'missing';
    if (revision < announced.revision) return 'pending';
    const own = participants.get(this.#prefix + announced.id);
    if (own === undefined) return 'missing';
    return [...participants.values()].some(({ rank }) => rank > own.rank) ? 'following' : 'leading';
  }

  /**
   * Writes a new key. It keeps the rank of the first one.
   * @throws CoterieError the errors of any write
   */
  async announce(call: Call): Promise<void> {
    this.withdraw();
    for (let attempt = 1; ; attempt++) {
      const session = await call.wait(this.#sessions.open());
      const id = session.nextId();
      try {
        const { revision } = await this.#kv.put(this.#prefix + id, this.#value, {
          ...call.rest(),
          lease: session.lease,
        });
        this.#value = { ...this.#value, rank: this.#value.rank ?? revision };
        this.#announced = { session, id, revision };
        session.enter(id, { lost: this.#onLost });
        return;
      } catch (error) {
        if (mayBeApplied(error)) session.remove(this.#kv.op.delete(this.#prefix + id));
        if (!leaseIsGone(error) || attempt === sessionsMax) throw error;
        session.expire();
      }
    }
  }

  /** Deletes the key in the background. */
  withdraw(): void {
    if (this.#announced === undefined) return;
    const { session, id } = this.#announced;
    this.#announced = undefined;
    session.leave(id);
    session.remove(this.#kv.op.delete(this.#prefix + id));
  }
}
