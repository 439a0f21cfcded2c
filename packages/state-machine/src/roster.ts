import { CoterieError } from '@coterie/errors';
import type { DataDirPorts } from '@coterie/mvcc/parts';
import type { Random, TransportPeer } from '@coterie/raft';
import type { StateMachineOptions } from './api.js';
import { format, readChecked, writeChecked } from './checked-file.js';

export const peersMax = 9;

/** The content of the file `IDENTITY`, which is also a member's answer to its peers. */
export interface Identity {
  readonly format: string;
  readonly cluster: string;
  readonly name: string;
  /** Of all members, sorted. */
  readonly names: readonly string[];
  /** The directory's random id, and its Raft id. Modulo `peersMax`, it is the position of `name` in `names`. */
  readonly id: number;
  /** The ids of the first members. Written once. */
  readonly founders?: readonly number[];
  /** Every name has recorded these founders, and the log begins with them. */
  readonly bootstrapped?: boolean;
}

/**
 * Which directory is behind each name, and the agreement on the first members.
 *
 * A Raft id lives and dies with its directory. An empty directory therefore cannot vote or acknowledge for a lost one:
 * to Raft, that one has crashed for good, and this one is no voter until a membership change adds it.
 *
 * The first name proposes the founders, and the others copy them. A directory records them only once, and runs only
 * after a directory of every name has recorded the same. Two sets could both run only if every name had two
 * directories, which is a second cluster.
 */
export class Roster {
  own: Identity;
  /** The last answer from each other name's address. */
  readonly heard = new Map<string, Identity>();

  /** @throws CoterieError ERR_CORRUPT, ERR_DATA_DIR_MISMATCH, ERR_STORAGE */
  constructor(
    private readonly options: StateMachineOptions<unknown>,
    private readonly disk: DataDirPorts,
    random: Random,
  ) {
    const { name, cluster } = options;
    const names = Object.keys(cluster.peers).sort();
    const id = (1 + random.nextInt(2 ** 47)) * peersMax + names.indexOf(name);
    const wanted = { format, cluster: cluster.id, name, names, id };
    const found = readChecked<Identity>(disk.files, `${disk.dir}/IDENTITY`)?.head;
    this.own = found ?? wanted;
    if (describe(this.own) !== describe(wanted)) this.#refuse(`is of ${describe(this.own)}, not ${describe(wanted)}`);
    if (found !== undefined) return;
    if (['wal', 'snapshot'].some((each) => disk.files.exists(`${disk.dir}/${each}`)))
      this.#refuse('has data but no IDENTITY');
    this.record({});
  }

  nameOf(id: number): string | undefined {
    return id === 0 ? undefined : this.own.names[id % peersMax];
  }

  /** The peers with the same founders. Only they may exchange Raft messages with this member. */
  get peers(): (Identity & TransportPeer)[] {
    const same = [...this.heard.values()].filter(
      ({ founders }) => founders && founders.join() === this.own.founders?.join(),
    );
    return same.map((peer) => ({ ...peer, address: this.options.cluster.peers[peer.name]! }));
  }

  /** @throws Error if it is not the answer of that member */
  hear(name: string, answer: Uint8Array): void {
    const peer = JSON.parse(Buffer.from(answer).toString()) as Identity;
    if (describe(peer) !== describe({ ...this.own, name })) throw new Error(`it is ${describe(peer)}`);
    this.heard.set(name, peer);
  }

  /** Advances the bootstrap. @returns whether the founders are agreed @throws CoterieError ERR_DATA_DIR_MISMATCH */
  agree(): boolean {
    const { id, name, names } = this.own;
    const { replace = false } = this.options;
    const recorded = [...this.heard.values()].filter((peer) => peer.founders !== undefined);
    const proposes = !replace && name === names[0] && this.heard.size === names.length - 1;
    const founders = recorded[0]?.founders ?? (proposes && names.map((each) => this.heard.get(each)?.id ?? id));
    if (this.own.founders === undefined) {
      if (founders === false) return false;
      if (!replace && !founders.includes(id))
        this.#refuse(`is new, but '${name}' had another one. If that is lost, open this one with replace: true`);
      this.record({ founders });
    }
    if (this.peers.length === names.length - 1 || this.peers.some((peer) => peer.bootstrapped)) return true;
    if (this.peers.length < recorded.length) this.#refuse('and another member have recorded different founders');
    return false;
  }

  /** Peers see a change only once it is durable. */
  record(change: Partial<Identity>): void {
    writeChecked(this.disk.files, `${this.disk.dir}/IDENTITY`, { ...this.own, ...change });
    this.own = { ...this.own, ...change };
  }

  #refuse(why: string): never {
    const message = `the data directory ${this.disk.dir} ${why} (docs/guides/state-machine.md#replace-a-lost-member)`;
    throw new CoterieError('ERR_DATA_DIR_MISMATCH', { message });
  }
}

function describe(identity: Identity): string {
  return `member '${identity.name}' of cluster '${identity.cluster}' (${String(identity.names)}; ${identity.format})`;
}
