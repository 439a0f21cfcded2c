import { CoterieError } from '@coterie/errors';
import type { CommittedEntry } from '@coterie/raft';
import { type BinaryKey, type Command, decodeCommand, decodeSequencedHead } from '@coterie/kv/commands';
import type { Wanted } from '@coterie/store';
import { ReadSet, type WantedReads } from '../txn/read-set.js';
import type { ScanLimit } from './scan-limit.js';

/** A write that cannot be read, of which at least the place in its session is known. */
export interface UnreadableWrite {
  readonly kind: 'unreadable';
  readonly session: number;
  readonly sequence: number;
  readonly ackedBelow: number;
}

/** What an entry says. Undefined: bytes that say nothing; apply passes over them. */
export type EntryCommand = Command | UnreadableWrite | undefined;

export interface ReadEntry {
  readonly commands: readonly EntryCommand[];
  /** What is to be loaded still. */
  wanted: WantedReads;
  /** The ranges as they are loaded under a scan limit. The store recognizes an entry by this array. */
  limitedRanges?: WantedReads['ranges'];
  /** Set by the `prepare` that precedes apply. */
  scanLimit?: ScanLimit;
  /** Its keys are being loaded already; `prepare` waits for that instead of asking for them again. */
  loading?: { ready?: () => void } | undefined;
}

const noKeys: Wanted['keys'] = [];

/** Entries that were read and not applied yet, at the most; one more is decoded again. */
const preparedMax = 128;
/** Of these, entries that were only foreseen. */
const foreseenMax = 64;

/** The decoded commands of entries between their `prepare` and their `apply`, so that nothing is decoded twice. */
export class EntryCommands {
  #prepared = new Map<CommittedEntry, ReadEntry>();
  readonly #keysOfLease: KeysOfLease;

  /** @param keysOfLease the keys that a lease has at present */
  constructor(keysOfLease: KeysOfLease) {
    this.#keysOfLease = keysOfLease;
  }

  of(entry: CommittedEntry): ReadEntry {
    let read = this.#prepared.get(entry);
    if (read === undefined) {
      read = readEntry(entry, this.#keysOfLease);
      if (this.#prepared.size >= preparedMax) this.clear();
      this.#prepared.set(entry, read);
    }
    return read;
  }

  /**
   * An entry that is not committed yet, to load its keys ahead. Undefined where there is no room, and for one that ends
   * leases: which keys these have is known when it is its turn.
   */
  foresee(entry: CommittedEntry): ReadEntry | undefined {
    if (this.#prepared.size >= foreseenMax) return undefined;
    const read = readEntry(entry, this.#keysOfLease);
    if (read.commands.some(endsLeases)) return undefined;
    this.#prepared.set(entry, read);
    return read;
  }

  /**
   * The keys of an entry have been loaded once: they are not asked for again.
   *
   * An entry may name more bytes of values than the store keeps in its cache. Asked for again and again, the first ones
   * would push out the last ones and the last ones the first ones, and the entry would never become ready; what has
   * been pushed out is read when it is looked up, which is only slower.
   */
  keysLoaded(entry: CommittedEntry): void {
    const read = this.of(entry);
    read.wanted = { keys: noKeys, ranges: read.wanted.ranges };
  }

  take(entry: CommittedEntry): ReadEntry {
    const read = this.of(entry);
    if (this.#prepared.size === 1) {
      this.clear();
      return read;
    }
    this.#prepared.delete(entry);
    // What was foreseen for this index or below was replaced by another leader's: nobody comes for it any more.
    for (const other of this.#prepared.keys()) {
      if (other.index > entry.index) break;
      this.#prepared.delete(other);
    }
    return read;
  }

  /** A new Map: emptying an old one leaves a table in V8's old generation each time, here with every entry. */
  clear(): void {
    this.#prepared = new Map();
  }
}

/** Of its commands together. */
export function commandBytes({ commands }: CommittedEntry): number {
  let bytes = 0;
  for (const { length } of commands) bytes += length;
  return bytes;
}

function endsLeases(command: EntryCommand): boolean {
  return command?.kind === 'expireLeases' || (command?.kind === 'write' && command.request.kind === 'revokeLease');
}

type KeysOfLease = (id: number) => Iterable<BinaryKey>;

function readEntry(entry: CommittedEntry, keysOfLease: KeysOfLease): ReadEntry {
  const readSet = new ReadSet();
  const commands = entry.commands.map((bytes, at) => {
    const command = readCommand(bytes);
    if (command?.kind === 'expireLeases') {
      for (const { id } of command.leases) readSet.endsLeases(keysOfLease(id));
    } else if (command?.kind === 'write') {
      readSet.add(command.request, at);
      if (command.request.kind === 'revokeLease') readSet.endsLeases(keysOfLease(command.request.id));
    }
    return command;
  });
  return { commands, wanted: readSet.finish() };
}

/**
 * Any bytes have a meaning that is the same on every member: an entry is committed, nobody can send it back.
 */
function readCommand(bytes: Uint8Array): EntryCommand {
  try {
    return decodeCommand(bytes);
  } catch (error) {
    if (!(error instanceof CoterieError)) throw error;
    const head = decodeSequencedHead(bytes);
    return head === undefined ? undefined : { kind: 'unreadable', ...head };
  }
}
