import { CoterieError } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import type { Clock } from '@coterie/raft';
import type { Identity } from '../data-dir/identity.js';
import { hashFormat, senderOf, type ControlMessage, type ControlMessageOf } from '../network/control-message.js';
import type { LinkDirectory } from '../network/link-directory.js';
import type { MemberTransport } from '../network/member-transport.js';
import type { ScrubOptions } from '../options/peer-limits.js';
import type { Replica } from '../replica/replica.js';
import { HashComparison } from './hash-comparison.js';
import { ScrubScheduler } from './scrub-scheduler.js';
import { SnapshotSender } from './snapshot-sender.js';

/** What watches over the state of one member. */
export interface IntegrityOptions {
  readonly scrub: ScrubOptions;
  /** At multiples of which index state hashes are kept and compared; default 1,024. */
  readonly hashEvery?: number;
}

/** What the watch stands on. */
export interface IntegrityHost {
  readonly replica: Replica;
  readonly identity: Identity;
  readonly directory: LinkDirectory;
  readonly transport: MemberTransport;
  readonly clock: Clock;
  readonly transferMs: number;
  readonly logger: Logger;

  /** A majority holds another state: this member must serve no longer. */
  differs(error: CoterieError): void;
  /** `doubt` has changed. */
  changed(): void;
}

/**
 * Hashes are told again so often although nothing is new, in ticks: a message may be lost, or somebody has come back.
 */
const resendTicks = 10;
/**
 * Ticks for which a difference without a majority must stand before writes stop: the third report may be on its way.
 */
const splitTicks = 3;

/**
 * What a running member does for the integrity of its state and of the others': it compares hashes with them, reads its
 * disk through, and gives a snapshot to who must rebuild.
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
    const { replica, clock, transport, transferMs } = host;
    const { node, machine, log } = replica;
    this.#host = host;
    this.#hashes = new HashComparison(host.identity.memberId!);
    this.#sender = new SnapshotSender({
      machine,
      transport,
      clock,
      transferMs,
      maySend: () => (node.isLeader || node.leader === 0) && this.#divergence === undefined,
      members: () => host.directory.members,
    });
    const busy = (): boolean => machine.overloaded || node.overloaded || log.outOfSpace;
    this.#scrub = new ScrubScheduler({ clock, scrub: () => machine.scrub(), busy }, options.scrub);
  }

  /** Members differ and nobody knows who is right: this is why nothing is written. */
  get divergence(): CoterieError | undefined {
    return this.#divergence;
  }

  get scrubRounds(): number {
    return this.#scrub.rounds;
  }

  onControl(message: ControlMessage): void {
    if (message.uid !== this.#host.identity.uid) return;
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
    // What another build hashes in another way says nothing about ours.
    if (format !== hashFormat) return;
    const known = this.#host.directory.members.find(({ id }) => id === memberId);
    if (known?.incarnation === incarnation) this.#hashes.report(memberId, hashes);
  }

  #broadcastHashes(): void {
    const { replica, identity, directory } = this.#host;
    const own = replica.machine.stateHashes();
    const newest = own.at(-1)?.index ?? 0;
    if (newest === this.#sentIndex && this.#ticks++ % resendTicks !== 0) return;
    this.#sentIndex = newest;

    const message: ControlMessage = {
      ...senderOf(identity, directory.names),
      ...{ type: 'hashes', memberId: identity.memberId!, format: hashFormat },
      hashes: own.map(({ index, chain, content }) => [index, chain, content]),
    };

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
        `until one does (docs/integrity.md)`;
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
