import { CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import { levelOf, type WriteRequest } from '@coterie/kv/commands';
import type { Deadlines } from '@coterie/session';
import type { Stage } from '../lifecycle/stage.js';
import type { FeatureLevelTracker } from '../membership/feature-level-tracker.js';
import { errorForCall } from '../replica/peer-errors.js';
import type { Replica } from '../replica/replica.js';

/** How often it is looked whether the cluster has risen. */
const pollMs = 20;

/** Every so many looks the others are asked what keeps it from rising. */
const looksPerAsking = 25;

/**
 * Lets a write in: the members' states agree, and the cluster knows what is asked for ({@link WriteGate.pass}). It may
 * then wait in the `WriteLine`, which asks for room  when it is its turn. Behind that only raft
 * refuses, where nobody leads, and apply, where a quota has been used up meanwhile.
 */
export class WriteGate {
  readonly #deadlines: Deadlines;
  readonly #requestTimeoutMs: number;

  constructor(deadlines: Deadlines, requestTimeoutMs: number) {
    this.#deadlines = deadlines;
    this.#requestTimeoutMs = requestTimeoutMs;
  }

  /**
   * @returns undefined when the write may go on at once, as whatever writes keys: writes go out in the order of their
   *   calls. Else it waits for the feature level that it needs: a new cluster rises within about a second, one whose
   *   members are being upgraded when the last of them is
   * @throws CoterieError ERR_CORRUPT while members hold different states and nobody knows whose is right;
   *   ERR_FEATURE_LEVEL when the cluster did not rise within the time of the call, and at once when this peer holds it;
   *   ERR_ABORTED, ERR_CLOSED; all with outcome 'not-applied'
   */
  pass(request: WriteRequest, replica: Replica, stage: Stage, control: CallControl): Promise<void> | undefined {
    const member = stage.name === 'running' ? stage : undefined;
    const divergence = member?.divergence;
    if (divergence !== undefined) throw errorForCall(divergence, 'not-applied');
    const level = levelOf(request);
    const { machine } = replica;
    if (machine.featureLevel >= level) return undefined;
    if (member?.levels?.holdsBelow(level) === true) return Promise.reject(tooLow(level, machine, member.levels));
    return this.#risen(level, replica, member?.levels, control);
  }

  async #risen(
    level: number,
    { machine, node }: Replica,
    levels: FeatureLevelTracker | undefined,
    control: CallControl,
  ): Promise<void> {
    let looks = 0;
    const look = (): boolean => {
      if (looks++ % looksPerAsking === 0) levels?.poll();
      return machine.featureLevel >= level;
    };
    try {
      await this.#deadlines.until('the feature level', control, this.#requestTimeoutMs, pollMs, look);
    } catch (error) {
      if (!(error instanceof CoterieError)) throw error;
      const { code, message } = error;
      if (code !== 'ERR_TIMEOUT') throw new CoterieError(code, { message, cause: error, outcome: 'not-applied' });
      const why = tooLow(level, machine, levels);
      // Without a leader nothing rises, whatever the builds know.
      throw node.leader === 0 ? new CoterieError(code, { message: why.message, outcome: 'not-applied' }) : why;
    }
  }
}

/** Names who keeps the cluster from rising. An earlier build and a hold look alike from outside. */
function tooLow(level: number, machine: Replica['machine'], levels: FeatureLevelTracker | undefined): CoterieError {
  const supported = machine.featureLevel;
  const names = (levels?.below(level) ?? []).map((name) => `'${name}'`).join(', ');
  const why =
    levels?.holdsBelow(level) === true
      ? 'featureLevelMax of this peer holds it'
      : names === ''
        ? 'it rises when every member runs a build that supports it'
        : `it is held by ${names}, where featureLevelMax is set or an earlier build runs`;
  const message = `this needs feature level ${level}, the cluster is at ${supported}: ${why}`;
  return new CoterieError('ERR_FEATURE_LEVEL', { message, level, supported, outcome: 'not-applied' });
}
