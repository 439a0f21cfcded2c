import { CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import { withOutcome, type ManagementEngine, type MemberChange, type MemberInfo } from '@coterie/session';
import type { PeerEngine } from '../calls/peer-engine.js';
import { checkCall } from './request-table.js';
import type { Rights } from './rights.js';
import { refuseSelfAdmission, type PassesAsPeer } from './self-admission.js';

/** Errors that are raised before a transfer starts. */
const refusals = ['ERR_INVALID_ARGUMENT', 'ERR_NO_LEADER'];

/** Authorizes a remote client's calls on the membership and the leadership. */
export class ClientManagement implements ManagementEngine {
  readonly #engine: PeerEngine;
  readonly #rights: Rights | undefined;
  readonly #passesAsPeer: PassesAsPeer;

  /** @param rights undefined for a client that authenticated like a peer */
  constructor(engine: PeerEngine, rights: Rights | undefined, passesAsPeer: PassesAsPeer = () => false) {
    this.#engine = engine;
    this.#rights = rights;
    this.#passesAsPeer = passesAsPeer;
  }

  /** Open to every client, like the status, which has the same list. */
  members(_: null, control: CallControl): Promise<readonly MemberInfo[]> {
    return this.#engine.members(null, control);
  }

  /** Metrics reveal the prefixes of quotas. */
  async metrics(_: null, control: CallControl): Promise<object> {
    this.#rights?.checkManage('read metrics');
    return this.#engine.metrics(null, control);
  }

  async changeMembers(change: MemberChange, control: CallControl): Promise<null> {
    if (this.#rights !== undefined) {
      this.#rights.checkManage('change the membership');
      const given = (change as Partial<MemberChange> | null) ?? {};
      if (given.kind === 'add' || given.kind === 'update')
        refuseSelfAdmission(given, this.#engine.status.members, this.#passesAsPeer);
    }
    return this.#engine.changeMembers(change, control);
  }

  async transferLeadership(request: { readonly to?: string }, control: CallControl): Promise<null> {
    this.#rights?.checkManage('transfer leadership');
    try {
      checkCall('transferLeadership', request, this.#rights);
      return await this.#engine.transferLeadership(request, control);
    } catch (error) {
      throw error instanceof CoterieError && refusals.includes(error.code) ? withOutcome(error, 'not-applied') : error;
    }
  }
}
