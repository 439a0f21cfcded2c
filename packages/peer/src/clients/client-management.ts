import { CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import { withOutcome, type ManagementEngine, type MemberChange, type MemberInfo } from '@coterie/session';
import type { PeerEngine } from '../calls/peer-engine.js';
import { checkRead } from './check-read.js';
import type { Rights } from './rights.js';

/** Whether a client's certificate would authenticate a peer with this name or host. */
export type PassesAsPeer = (nameOrHost: string) => boolean;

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

  async changeMembers(change: MemberChange, control: CallControl): Promise<null> {
    if (this.#rights !== undefined) {
      this.#rights.checkManage('change the membership');
      this.#refuseSelfAdmission(change);
    }
    return this.#engine.changeMembers(change, control);
  }

  async transferLeadership(request: { readonly to?: string }, control: CallControl): Promise<null> {
    this.#rights?.checkManage('transfer leadership');
    try {
      checkRead('transferLeadership', request);
      return await this.#engine.transferLeadership(request, control);
    } catch (error) {
      throw error instanceof CoterieError && refusals.includes(error.code) ? withOutcome(error, 'not-applied') : error;
    }
  }

  /** A member reads and writes everything, so a named client must not create a member that it could pose as. */
  #refuseSelfAdmission(change: unknown): void {
    const { kind, name, url } = (change ?? {}) as Readonly<Record<string, unknown>>;
    if (kind !== 'add' && kind !== 'update') return;
    const hostOf = (address: unknown): string | undefined =>
      typeof address === 'string' && URL.canParse(address)
        ? new URL(address).hostname.replace(/^\[|\]$/g, '')
        : undefined;
    // The client gains nothing from a name or host that a member already has.
    const inUse = this.#engine.status.members.flatMap((member) => [member.name, hostOf(member.url)]);
    const claimed = [name, hostOf(url)].find(
      (each): each is string => typeof each === 'string' && !inUse.includes(each) && this.#passesAsPeer(each),
    );
    if (claimed === undefined) return;
    const message = `a named client may not make '${claimed}' a member: its own certificate is valid for that name`;
    throw new CoterieError('ERR_PERMISSION', { message, outcome: 'not-applied' });
  }
}
