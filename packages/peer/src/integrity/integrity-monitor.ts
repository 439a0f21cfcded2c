import { CoterieError } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import type { Clock, Random } from '@coterie/raft';
import { hashFormat, senderOf, type ControlMessage, type ControlMessageOf } from '../network/control-message.js';
import type { LinkDirectory } from '../network/link-directory.js';
import type { MemberTransport } from '../network/member-transport.js';
import type { ScrubOptions } from '../options/peer-limits.js';
import type { Replica } from '../replica/replica.js';
import { HashComparison } from './hash-comparison.js';
import { ScrubScheduler } from './scrub-scheduler.js';
import { SnapshotSender } from './snapshot-sender.js';

/** Options of the integrity checks. */
export interface IntegrityOptions {
  readonly scrub: ScrubOptions;
  /** Shortens the first scrub. The simulator does without, because it draws the period itself. */
  readonly random?: Random;
  /** State hashes are kept and compared at multiples of this index. Default 1,024. */
  readonly hashEvery?: number;
}

/** The dependencies of an {@link IntegrityMonitor}. */
export interface IntegrityHost {
  readonly replica: Replica;
  readonly directory: LinkDirectory;
  readonly transport: MemberTransport;
  readonly clock: Clock;
  readonly transferMs: number;
  readonly logger: Logger;

  /** This member's state differs from the majority's, so it must stop serving. */
  differs(error: CoterieError): void;
  /** `divergence` has changed. */
  changed(): void;
}

/** Unchanged hashes are resent at this interval, because a message may be lost or a member may have restarted. */
const resendTicks = 10;
/** A difference without a majority stops writes only after this many ticks, because a report may still be in flight. */
const splitTicks = 3;

/**
 * The integrity checks of a running member. It compares state hashes with the other members, scrubs its disk, and sends
 * snapshots to members that rebuild.
 */
export class IntegrityMonitor {
  readonly #host: IntegrityHost;
  readonly #hashes: HashComparison;
  readonly #sender: SnapshotSender;
  readonly #scrub: ScrubScheduler;
  #ticks = 0;
  #sentIndex = 0;
  #splitSince = 0;
  #divergence: CoterieError | undefined;

  constructor(host: IntegrityHost, options: IntegrityOptions) {
    const { replica, clock } = host;
    const { node, machine, log } = replica;
    this.#host = host;
    this.#hashes = new HashComparison(replica.identity.memberId!);
    this.#sender = new SnapshotSender({
      ...host,
      machine,
      maySend: () => (node.isLeader || node.leader === 0) && this.#divergence === undefined,
      members: () => host.directory.members,
    });
    const busy = (): boolean => machine.overloaded || node.overloaded || log.outOfSpace;
    this.#scrub = new ScrubScheduler(
      { clock, random: options.random, scrub: () => machine.scrub(), busy },
      options.scrub,
    );
  }

  /** Set while the members' states differ and no majority agrees. Writes are refused with this error. */
  get divergence(): CoterieError | undefined {
    return this.#divergence;
  }

  get scrubRounds(): number {
    return this.#scrub.rounds;
  }

  onControl(message: ControlMessage): void {
    if (message.uid !== this.#host.replica.identity.uid) return;
    if (message.type === 'rebuild') this.#sender.onRebuild(message);
    else if (message.type === 'hashes') this.#onHashes(message);
  }

  /** Called about once a second. */
  tick(): void {
    this.#sender.sweep();
    this.#scrub.tick();
    this.#broadcastHashes();
    this.#compareHashes();
  }

  close(): void {
    this.#sender.close();
    this.#scrub.close();
  }

  #onHashes({ memberId, incarnation, format, hashes }: ControlMessageOf<'hashes'>): void {
    // Hashes in another format are not comparable.
    if (format !== hashFormat) return;
    const known = this.#host.directory.members.find(({ id }) => id === memberId);
    if (known?.incarnation === incarnation) this.#hashes.report(memberId, hashes);
  }

  #broadcastHashes(): void {
    const { replica, directory } = this.#host;
    const { identity } = replica;
    const own = replica.machine.stateHashes();
    const newest = own.at(-1)?.index ?? 0;
    if (newest === this.#sentIndex && this.#ticks++ % resendTicks !== 0) return;
    this.#sentIndex = newest;

    const hashes = own.map(({ index, chain, content }) => [index, chain, content] as const);
    const sender = senderOf(identity, directory.names);
    const message = { ...sender, type: 'hashes', memberId: identity.memberId!, format: hashFormat, hashes } as const;
    for (const link of directory.others) this.#host.transport.sendControl(link.id, message);
  }

  #compareHashes(): void {
    const { replica, logger } = this.#host;
    const verdict = this.#hashes.verdict(replica.machine.stateHashes(), replica.node.status().conf);
    if (verdict.kind === 'minority') {
      const message = `the state at entry ${verdict.index} differs from that of a majority of the members`;
      this.#host.differs(new CoterieError('ERR_CORRUPT', { message }));
      return;
    }
    this.#splitSince = verdict.kind === 'split' ? this.#splitSince + 1 : 0;
    if (verdict.kind === 'split' && this.#splitSince === splitTicks) {
      const message =
        `the members' states differ at entry ${verdict.index}, and no majority of them agrees: writes are refused ` +
        `until one does (docs/operations/integrity.md)`;
      this.#divergence = new CoterieError('ERR_CORRUPT', { message });
      logger.error({ index: verdict.index }, message);
      this.#host.changed();
    } else if (verdict.kind === 'agree' && this.#divergence !== undefined) {
      this.#divergence = undefined;
      logger.warn({}, 'a majority of the members agrees again: writes resume');
      this.#host.changed();
    }
  }
}
