import type { CoterieError } from '@coterie/errors';
import type { NodeId } from '@coterie/raft';
import type { Identity } from '../data-dir/identity.js';
import { Enrolment } from '../membership/joiner.js';
import type { StageHost } from './stage-host.js';

/** How often enrolment asks round. */
const enrolMs = 200;

/** A directory that is no member yet finds its cluster, or founds one with the others. */
export class Enrolling {
  readonly name = 'enrolling';
  readonly replica = undefined;
  readonly refusing = undefined;
  readonly onSnapshot = undefined;
  readonly #enrolment: Enrolment;
  readonly #stop: () => void;

  /**
   * @param after why a directory that was a member's begins anew
   * @param enrolled this directory is a member from here on
   */
  constructor(
    host: StageHost,
    identity: Identity,
    after: CoterieError | undefined,
    enrolled: (identity: Identity) => void,
  ) {
    const { parts, around, transport } = host;
    const { storage, featureLevel, ports } = parts;
    this.#enrolment = new Enrolment(
      {
        ...{ directory: around.directory, random: ports.random, now: () => ports.clock.now(), enrolled },
        persist: (next) => storage.saveIdentity(next),
        send: (link, bytes) => transport.sendControl(link, bytes),
        problem: (error, objection) => {
          around.problems.object(objection, error);
          host.refuse(error);
        },
        supportedLevel: featureLevel,
      },
      identity,
      parts.url,
    );
    const tick = (): void =>
      host.during(this, () => {
        if (after !== undefined) around.problems.object({ name: identity.name, reason: 'rolled-back' }, after);
        this.#enrolment.tick();
        if (around.changed(undefined)) host.changed();
      });
    const timer = ports.clock.setInterval(tick, enrolMs);
    this.#stop = () => ports.clock.clearInterval(timer);
    ports.turns.defer(tick);
  }

  onControl(link: NodeId, bytes: Uint8Array): void {
    this.#enrolment.onControl(link, bytes);
  }

  leave(): void {
    this.#stop();
  }
}
