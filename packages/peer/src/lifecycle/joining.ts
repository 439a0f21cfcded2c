import type { CoterieError } from '@coterie/errors';
import type { NodeId } from '@coterie/raft';
import type { Identity } from '../data-dir/identity.js';
import { Joiner } from '../membership/joiner.js';
import type { ControlMessage } from '../network/control-message.js';
import type { StageHost } from './stage-host.js';

/** The interval at which a joining peer polls the others. */
const joinPollMs = 200;

/** The stage in which a peer that is not a member yet joins its cluster, or bootstraps it with the others. */
export class Joining {
  readonly name = 'joining';
  readonly replica = undefined;
  readonly refusal = undefined;
  readonly onSnapshot = undefined;
  readonly #joiner: Joiner;
  readonly #stop: () => void;

  /**
   * @param after why a former member rejoins
   * @param joined called when this peer becomes a member
   */
  constructor(
    host: StageHost,
    identity: Identity,
    after: CoterieError | undefined,
    joined: (identity: Identity) => void,
  ) {
    const { parts, view, transport } = host;
    const { storage, featureLevel, ports } = parts;
    this.#joiner = new Joiner(
      {
        ...{ directory: view.directory, random: ports.random, now: () => ports.clock.now(), joined },
        persist: (next) => storage.saveIdentity(next),
        send: (link, message) => transport.sendControl(link, message),
        problem: (error, objection) => {
          view.problems.report(objection, error);
          host.refuse(error);
        },
        supportedLevel: featureLevel,
      },
      identity,
      parts.url,
    );
    const tick = (): void =>
      host.runIfCurrent(this, () => {
        if (after !== undefined) view.problems.report({ name: identity.name, reason: 'rolled-back' }, after);
        this.#joiner.tick();
        if (view.changed(undefined)) host.changed();
      });
    const timer = ports.clock.setInterval(tick, joinPollMs);
    this.#stop = () => ports.clock.clearInterval(timer);
    ports.turns.defer(tick);
  }

  onControl(link: NodeId, message: ControlMessage): void {
    this.#joiner.onControl(link, message);
  }

  leave(): void {
    this.#stop();
  }
}
