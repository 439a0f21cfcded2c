import { CoterieError, hasCode } from '@coterie/errors';
import { lowestServedLevel } from '@coterie/kv/commands';
import { DataDir, diskPorts } from '@coterie/mvcc/parts';
import { foreignOwner } from '../data-dir/foreign-owner.js';
import { parseIdentity, type Identity } from '../data-dir/identity.js';
import { requireLog, withLog } from '../data-dir/member-log.js';
import { diskStorage } from '../data-dir/port-storage.js';
import type { PeerStorage } from '../data-dir/storage.js';
import { decodeMember, isListed, type Member } from '../network/member-record.js';
import { removedError } from '../replica/peer-errors.js';
import { systemPorts, whileLocked } from './read-data-dir.js';
import { EntryFailure, withReplayed } from './replay.js';

/** What a data directory records of the options with which its member has run. */
export interface StoredMember {
  readonly name: string;
  readonly clusterId: string;
  /** The address that it advertised. Empty for a solo peer. */
  readonly url: string;
  /** The static list, while that describes the cluster. */
  readonly peers: Readonly<Record<string, string>> | undefined;
  /** The addresses of all members, including its own. */
  readonly urls: readonly string[];
  readonly hasList: boolean;
  readonly learner: boolean;
  readonly zone: string | undefined;
  readonly featureLevel: number;
}

/** The replicated state that a stopped member has. */
interface Replicated {
  readonly members: readonly Member[];
  readonly featureLevel: number;
}

/**
 * Reads the identity of a member that has run, without a lock and without writing. Undefined for any other directory,
 * also for one that cannot be read.
 */
export function memberIdentity(dataDir: string): Identity | undefined {
  try {
    const found = new DataDir(diskPorts(dataDir, undefined)).identity();
    const identity = found && parseIdentity(found, dataDir);
    // A directory that was restored without a list has no founders yet, and would adopt the list of its first start.
    return identity?.memberId === undefined || identity.founders === undefined ? undefined : identity;
  } catch {
    return undefined;
  }
}

/**
 * Reads the directory of a stopped member.
 *
 * @throws CoterieError ERR_DATA_DIR_IN_USE, ERR_REMOVED, ERR_FEATURE_LEVEL, ERR_CORRUPT; ERR_STORAGE, also for root if
 *   the data belongs to another user
 */
export async function readStoredMember(dataDir: string): Promise<StoredMember> {
  const owner = foreignOwner(dataDir);
  if (owner !== undefined) {
    const message = `${dataDir} belongs to user ${owner}, who could not use the files that root creates: run this command as that user`;
    throw new CoterieError('ERR_STORAGE', { message });
  }
  const storage = diskStorage(dataDir);
  return whileLocked(storage, async (identity) => {
    if (identity.removed === true) throw removedError();
    requireLog(storage, identity);
    return storedMemberOf(identity, (await replay(storage, identity)) ?? withoutStore(identity));
  });
}

/** Undefined if the state is damaged. The member then reports that at its start, or copies the state of another. */
async function replay(dir: PeerStorage, identity: Identity): Promise<Replicated | undefined> {
  if (dir.condemned() !== undefined) return undefined;
  try {
    return await withLog(dir, identity, (_, loaded) =>
      withReplayed({ dir, loaded }, systemPorts(), async (machine) => ({
        members: machine.cluster()?.members.map(decodeMember) ?? [],
        featureLevel: machine.featureLevel,
      })),
    );
  } catch (error) {
    if (hasCode(error, 'ERR_CORRUPT') || error instanceof EntryFailure) return undefined;
    throw error;
  }
}

/** The level is unknown, so this is the lowest that a member can be held at. A cap never lowers the cluster's level. */
function withoutStore({ book }: Identity): Replicated {
  return { members: book?.members ?? [], featureLevel: lowestServedLevel };
}

function storedMemberOf(identity: Identity, { members, featureLevel }: Replicated): StoredMember {
  const { name, clusterId, book, founders = [] } = identity;
  const own = members.find(({ id }) => id === identity.memberId);
  // The record may have another address, which an operator has set. The member does not listen there.
  const url = identity.url ?? founders.find((founder) => founder.name === name)?.url ?? own?.url ?? '';
  const known = book?.members ?? [...founders, ...members];
  const urls = Object.fromEntries([...known, { name, url }].map((each) => [each.name, each.url]));
  const isStatic = book === undefined && founders.every(({ link }) => link === undefined);
  return {
    name,
    clusterId,
    url,
    peers: isStatic ? urls : undefined,
    urls: Object.values(urls),
    hasList: own !== undefined && isListed(own),
    learner: own?.wanted === 'learner' && own.byOption !== false,
    zone: own?.zone,
    featureLevel,
  };
}
