import type { CoterieError } from '@coterie/errors';
import type { PeerStatus } from '../api/engine.js';
import type { ClusterView } from '../network/cluster-view.js';
import type { MemberTransport } from '../network/member-transport.js';
import type { PeerParts } from './peer-parts.js';

/** What the stages of a peer's life have in common, and how one of them says what comes next. */
export interface StageHost {
  readonly parts: PeerParts;
  readonly view: ClusterView;
  readonly transport: MemberTransport;
  /** As it was told last. */
  status(): PeerStatus;
  /** Whether this stage is still the present one. */
  isCurrent(stage: object): boolean;
  /**
   * Runs the work of a stage while that lasts. Nothing of ours may throw out of a timer or a received message into the
   * application: it stops this peer.
   */
  runIfCurrent(stage: object, work: () => void): void;
  /** Something that the status shows may have changed. */
  changed(): void;
  /** Why calls that wait for this peer to become a member need not wait. */
  refuse(error: CoterieError): void;
  /** The others have a configuration without this member. As all that ends a stage, heard only while that lasts. */
  removed(stage: object): void;
  /** Nothing but a person can help. */
  failed(stage: object, error: unknown): void;
}
