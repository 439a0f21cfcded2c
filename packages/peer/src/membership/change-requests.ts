import { fromPlainError, type CoterieError } from '@coterie/errors';
import type { ControlMessageOf } from '../network/control-message.js';
import { isApplied, type ChangeRequest } from './member-change.js';
import type { MemberContext } from './member-context.js';

/** The dependencies of {@link ChangeRequests}. */
export interface ChangeRequestsHost extends MemberContext {
  /** Sends a request to the leader, which may be this member. */
  submit(fields: Pick<ControlMessageOf<'change'>, 'nonce' | 'term' | 'change'>): void;
}

/** A change that this member is waiting for. */
export interface PendingChange {
  /** Repeats the request if that is due. @returns true once the change is applied here, or the leader's refusal */
  poll(): boolean | CoterieError;
  close(): void;
}

/** A request is repeated at this interval, or on every heartbeat if those are more frequent. */
const resendMsMax = 50;

/** The requesting side of membership changes. */
export class ChangeRequests {
  readonly #host: ChangeRequestsHost;
  readonly #refusals = new Map<number, CoterieError | undefined>();

  constructor(host: ChangeRequestsHost) {
    this.#host = host;
  }

  begin(change: ChangeRequest): PendingChange {
    const host = this.#host;
    const since = host.status().applied;
    let [nonce, basis, sentMs] = [0, '', -Infinity];
    const close = (): void => void this.#refusals.delete(nonce);
    const poll = (): boolean | CoterieError => {
      const { conf, term } = host.status();
      if (isApplied(change, host.directory.members, conf, since)) return true;
      // With another leader or configuration it is a new request, for which the members' health is checked again.
      if (basis !== `${term} ${host.directory.version}`) {
        close();
        [nonce, basis, sentMs] = [1 + host.random.nextInt(2 ** 47), `${term} ${host.directory.version}`, -Infinity];
        this.#refusals.set(nonce, undefined);
      }
      if (host.now() - sentMs >= Math.min(resendMsMax, host.heartbeatMs)) {
        sentMs = host.now();
        host.submit({ nonce, term, change });
      }
      return this.#refusals.get(nonce) ?? false;
    };
    return { poll, close };
  }

  onDeclined({ nonce, error }: Pick<ControlMessageOf<'declined'>, 'nonce' | 'error'>): void {
    if (this.#refusals.has(nonce)) this.#refusals.set(nonce, fromPlainError(error));
  }
}
