import { CoterieError, hasCode } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import { remaining, type Deadlines } from '@coterie/session';
import type { PeerLifecycle } from '../lifecycle/peer-lifecycle.js';
import type { PeerParts } from '../lifecycle/peer-parts.js';
import type { Replica } from '../replica/replica.js';

/** A call waits this long for an older member. It is below the default timeout, so that clients receive the error. */
const heldMsMax = 5000;

/** Delays calls until the cluster has the served level. A new cluster reaches it with its first entries. */
export class FeatureLevelGate {
  readonly #parts: PeerParts;
  readonly #lifecycle: PeerLifecycle;
  readonly #deadlines: Deadlines;

  constructor(parts: PeerParts, lifecycle: PeerLifecycle, deadlines: Deadlines) {
    this.#parts = parts;
    this.#lifecycle = lifecycle;
    this.#deadlines = deadlines;
  }

  /**
   * Resolves when the replica serves or has halted.
   *
   * @param begunMs the start of the call
   * @throws CoterieError ERR_FEATURE_LEVEL if a member holds the level; ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED
   */
  async pass(what: string, replica: Replica, control: CallControl, begunMs: number): Promise<void> {
    const { requestTimeoutMs, ports } = this.#parts;
    while (replica.awaitsLevel) {
      const leftMs = remaining(control, requestTimeoutMs, ports.clock.now() - begunMs).timeoutMs || Infinity;
      const part = { ...control, timeoutMs: Math.min(leftMs, heldMsMax) };
      try {
        await this.#deadlines.run<undefined>(what, part, 0, (resolve) => replica.onLevel(() => resolve(undefined)));
      } catch (error) {
        const explained = this.explain(error);
        if (leftMs <= heldMsMax || !hasCode(explained, 'ERR_TIMEOUT')) throw explained;
      }
    }
  }

  /**
   * Turns the end of a wait into ERR_FEATURE_LEVEL if a member holds the level. Otherwise the rise is only late, or
   * this member is behind, and the error stays retryable.
   */
  explain(error: unknown): unknown {
    const { stage } = this.#lifecycle;
    const hasWaited = hasCode(error, 'ERR_TIMEOUT') || hasCode(error, 'ERR_OVERLOADED');
    if (!hasWaited || stage.name !== 'running' || stage.replica?.awaitsLevel !== true) return error;
    const names = stage.levels?.holders().map((name) => `'${name}'`) ?? [];
    if (names.length === 0) return error;
    const level = stage.replica.servedLevel;
    const supported = stage.replica.machine.featureLevel;
    const message =
      `this release needs feature level ${level}, and the cluster is at ${supported}: it is held by ` +
      `${names.join(', ')}. Upgrade or stop such a member, and remove its featureLevelMax`;
    return new CoterieError('ERR_FEATURE_LEVEL', { message, level, supported, outcome: 'not-applied' });
  }
}
