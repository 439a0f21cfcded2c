import type { RaftCore } from '../core/core.js';
import type { Index, NodeId } from '../core/messages.js';
import type { ProgressStatus } from '../core/ready.js';
import type { Observer } from '../ports/observer.js';

/**
 * Emits observer events for changes in the core: the commit index, leadership transfers, and each member's progress
 * state.
 */
export class CoreEvents {
  readonly #core: RaftCore;
  readonly #observer: Observer;
  readonly #progressStates = new Map<NodeId, ProgressStatus['state']>();
  #commit: Index;
  #transferee: NodeId = 0;

  constructor(core: RaftCore, observer: Observer) {
    this.#core = core;
    this.#observer = observer;
    this.#commit = core.commit;
  }

  emitChanges(): void {
    const { commit, transferee, isLeader } = this.#core;
    if (commit !== this.#commit) {
      this.#commit = commit;
      this.#observer({ type: 'commit', index: commit, term: this.#core.termAt(commit) ?? 0 });
    }
    if (transferee !== this.#transferee) this.#transferChanged(transferee);
    if (isLeader) this.#core.visitProgress(this.#checkProgress);
    else if (this.#progressStates.size > 0) this.#progressStates.clear();
  }

  #transferChanged(transferee: NodeId): void {
    if (this.#transferee !== 0) this.#observer({ type: 'transfer', action: 'ended', to: this.#transferee });
    if (transferee !== 0) this.#observer({ type: 'transfer', action: 'begun', to: transferee });
    this.#transferee = transferee;
  }

  readonly #checkProgress = (peer: NodeId, state: ProgressStatus['state'], match: Index): void => {
    if (this.#progressStates.get(peer) === state) return;
    this.#progressStates.set(peer, state);
    this.#observer({ type: 'progress', peer, state, match });
  };
}
