import { CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import {
  withOutcome,
  type ManagementEngine,
  type MemberChange,
  type MemberEngine,
  type MemberInfo,
} from '@coterie/session';
import { replacedText, type ClusterHistory } from './cluster-history.js';

/** The most time that is reserved for a member's response to reach the client. */
const responseMsMax = 1_000;

/** Calls a member, and calls another one if the connection is lost before the response. */
export type Failover = <T extends object | null>(
  what: string,
  control: CallControl,
  ask: (engine: MemberEngine, control: CallControl) => Promise<T>,
) => Promise<T>;

/** A remote client's calls on the cluster itself: its membership and its leadership. */
export class RemoteManagement implements ManagementEngine {
  readonly #failover: Failover;
  readonly #history: ClusterHistory;

  constructor(failover: Failover, history: ClusterHistory) {
    this.#failover = failover;
    this.#history = history;
  }

  members(_: null, control: CallControl): Promise<readonly MemberInfo[]> {
    return this.#failover('the member list', control, (engine, left) => engine.members(null, left));
  }

  metrics(control: CallControl): Promise<object> {
    return this.#failover('the metrics', control, (engine, left) => engine.metrics(null, left));
  }

  /** Changes are idempotent. Removing the connected member, for one, may complete through another member. */
  changeMembers(change: MemberChange, control: CallControl): Promise<null> {
    return this.#send('a membership change', true, control, (engine, left) => engine.changeMembers(change, left));
  }

  /** Without a target it is sent only once: a second transfer could hand leadership back. */
  transferLeadership(request: { readonly to?: string }, control: CallControl): Promise<null> {
    return this.#send('a leadership transfer', request.to !== undefined, control, (engine, left) =>
      engine.transferLeadership(request, left),
    );
  }

  async #send(
    what: string,
    idempotent: boolean,
    control: CallControl,
    ask: (engine: ManagementEngine, control: CallControl) => Promise<null>,
  ): Promise<null> {
    const { epoch } = this.#history;
    /** The attempts that were sent and not refused. */
    let unsettled = 0;
    try {
      return await this.#failover(what, control, async (engine, left) => {
        if (epoch !== this.#history.epoch)
          throw new CoterieError('ERR_CONFLICT', { message: `${what} was abandoned: ${replacedText}` });
        if (unsettled > 0 && !idempotent)
          throw new CoterieError('ERR_NO_LEADER', { message: `the connection was lost during ${what}` });
        unsettled++;
        try {
          return await ask(engine, earlier(left));
        } catch (error) {
          if (error instanceof CoterieError && error.outcome === 'not-applied') unsettled--;
          throw error;
        }
      });
    } catch (error) {
      throw error instanceof CoterieError ? withOutcome(error, unsettled > 0 ? 'unknown' : 'not-applied') : error;
    }
  }
}

/** The member gives up shortly before the client does, so that the caller gets its reason instead of a timeout. */
function earlier(control: CallControl): CallControl {
  const { timeoutMs = 0 } = control;
  return { ...control, timeoutMs: Math.ceil(timeoutMs - Math.min(responseMsMax, timeoutMs / 5)) };
}
