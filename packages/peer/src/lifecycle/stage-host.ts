import type { CoterieError } from '@coterie/errors';
import type { PeerStatus } from '../api/engine.js';
import type { Identity } from '../data-dir/identity.js';
import type { Reconnector } from '../membership/reconnector.js';
import type { ClusterView } from '../network/cluster-view.js';
import type { MemberTransport } from '../network/member-transport.js';
import type { PeerParts } from './peer-parts.js';

/**
 * What all stages share, and the callbacks with which a stage ends. A stage passes itself as `stage`, so that late
 * calls from a previous stage are ignored.
 */
export interface StageHost {
  readonly parts: PeerParts;
  readonly view: ClusterView;
  readonly transport: MemberTransport;
  readonly reconnector: Reconnector;
  /** The identity as it is stored now. A stage's own copy lacks later changes of the address book. */
  identity(): Identity;
  /** Durable when it returns. */
  saveIdentity(identity: Identity): void;
  /** Like `saveIdentity`, but a failure is only logged. */
  noteIdentity(fields: Pick<Identity, 'replaces' | 'rivals'>): void;
  /** The last published status. */
  status(): PeerStatus;
  /** Whether this is the current stage. */
  isCurrent(stage: object): boolean;
  /**
   * Runs `work` if the stage is current. An exception stops this peer, so that no timer or message handler throws into
   * the application.
   */
  runIfCurrent(stage: object, work: () => void): void;
  /** Publishes the status, which may have changed. */
  changed(): void;
  /** Rejects the calls that wait for this peer to become a member. */
  refuse(error: CoterieError): void;
  /** The other members have a configuration without this one. */
  removed(stage: object, permanently: boolean): void;
  /** Stops the peer after an error that needs an operator. */
  failed(stage: object, error: unknown): void;
}
