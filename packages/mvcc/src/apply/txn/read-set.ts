import {
  type BinaryKey,
  type DeleteOperation,
  featureLevels,
  inRange,
  isClaimable,
  type KeyRange,
  newestFeatureLevel,
  onlyKey,
  type Operation,
  prefixRange,
  rangesOverlap,
  replicatedLimits,
  type TxnOperation,
  type WriteRequest,
} from '@coterie/kv/commands';
import type { Wanted } from '@coterie/store';
import { compareLimit } from './compare.js';
import { rangeNeed } from './txn-run.js';

/** Above this many deletes of one kind, each is assumed to overlap every range. Comparing them would cost more. */
const comparedMax = 64;
const waitingFolder = '/waiting/';

/**
 * The most deletes before a read: those of earlier commands in the entry (see `deletesPerEntry` and
 * `leaseDeletesPerEntry`) and those of the command itself.
 */
const surplusMax =
  replicatedLimits.deletesPerEntry + replicatedLimits.leaseDeletesPerEntry + replicatedLimits.changesPerRevision;

/** How a command uses a range. */
interface RangeUse {
  /** What it does with the values. Undefined if it needs only keys and revisions. */
  readonly values?: 'compared' | 'returned' | undefined;
  /** It needs every value, and so cannot succeed on a range that is larger than a revision. */
  readonly whole?: boolean;
  readonly bytes?: number;
}

/** A range that a command of an entry will read. */
export type CommandRange = Wanted['ranges'][number] &
  RangeUse & {
    /** The command's position in the entry. */
    readonly command: number;
    /** No earlier command in the entry reads a range or deletes. */
    readonly first: boolean;
  };

/** What commands will read. */
export interface WantedReads extends Wanted {
  readonly ranges: readonly CommandRange[];
}

/**
 * Collects what the commands of one entry will read, in both branches of every transaction.
 *
 * A range read needs the first n live records when it runs. Earlier commands in the entry may delete some of the
 * prefetched records, so each range's limit is raised by the number of possible deletes.
 */
export class ReadSet {
  readonly #keys: BinaryKey[] = [];
  readonly #ranges: CommandRange[] = [];
  readonly #keyDeletes: BinaryKey[] = [];
  readonly #rangeDeletes: { readonly range: KeyRange; readonly most: number }[] = [];
  /** How many jobs may be claimed, by the start of ranges that cannot overlap each other; and in all. */
  readonly #claims = new Map<BinaryKey, number>();
  #claimed = 0;
  /** The key deletes that may be within such a range. */
  #waitingDeletes = 0;
  /** The keys that ending leases have, and those that the entry attaches to any lease: in all, and in such a range. */
  readonly #leased = { all: 0, waiting: 0 };
  #leasesEnd = false;
  #command = 0;
  #first = true;

  constructor(featureLevel: number = newestFeatureLevel) {
    // These levels assume the worst, and must go on doing so, because a range's limit counts for `scanBytes`.
    if (featureLevel < featureLevels.jobRecords) this.#countLeased(Infinity, true);
  }

  add(request: WriteRequest, command = 0): void {
    this.#command = command;
    this.#first = this.#ranges.length === 0 && this.#keyDeletes.length === 0 && !this.#leasesEnd;
    if (request.kind === 'txn') this.#txn(request);
    else if (request.kind === 'setQuota' || request.kind === 'countQuota') this.#count(request);
    else if (isOperation(request)) this.#operation(request);
  }

  #count({ prefix, range }: { readonly prefix: BinaryKey; readonly range: KeyRange }): void {
    if (prefix !== '') this.#read(range, replicatedLimits.quotaCountEntries + 1);
  }

  /** Adds the known keys of ending leases. An earlier command in the entry may attach more. */
  endsLeases(keys: Iterable<BinaryKey>): void {
    this.#leasesEnd = true;
    for (const key of keys) {
      this.#keys.push(key);
      this.#countLeased(1, key.includes(waitingFolder));
    }
  }

  #countLeased(keys: number, mayBeWaiting: boolean): void {
    this.#leased.all += keys;
    if (mayBeWaiting) this.#leased.waiting += keys;
  }

  finish(): WantedReads {
    return { keys: this.#keys, ranges: this.#ranges };
  }

  /** How many records of a range the commands collected so far may delete. */
  #surplus(range: KeyRange): number {
    let surplus = isPlainQueue(range)
      ? this.#waitingDeletes + (this.#claims.get(range.start) ?? 0)
      : this.#deletedIn(range);
    if (this.#leasesEnd) {
      // The claims of one queue attach keys to another if that is within its running jobs.
      const apart = isPlainQueue(range) && !range.start.includes('/running/');
      // Above this limit, a command that reads a range is refused and resent.
      surplus += Math.min(this.#leased[apart ? 'waiting' : 'all'], replicatedLimits.leaseDeletesPerEntry);
    }
    const ranges = this.#rangeDeletes;
    for (const deleted of ranges) {
      if (surplus >= surplusMax) return surplusMax;
      const meets = ranges.length > comparedMax || rangesOverlap(deleted.range, range);
      if (meets) surplus += deleted.most;
    }
    return Math.min(surplus, surplusMax);
  }

  /** The deletes of single keys and the claims that may affect any range. */
  #deletedIn(range: KeyRange): number {
    const keys = this.#keyDeletes;
    const deleted = keys.length > comparedMax ? keys.length : keys.filter((key) => inRange(key, range)).length;
    const meets =
      this.#claims.size > comparedMax ||
      [...this.#claims.keys()].some((start) => rangesOverlap(prefixRange(start), range));
    return deleted + (meets ? this.#claimed : 0);
  }

  #txn(txn: TxnOperation): void {
    for (const comparison of txn.compare)
      this.#read(
        comparison.range,
        compareLimit(comparison),
        comparison.target === 'value' ? { values: 'compared', whole: true } : {},
      );
    for (const operation of txn.success) this.#operation(operation);
    for (const operation of txn.failure) this.#operation(operation);
  }

  #operation(operation: Operation): void {
    if ('lease' in operation || 'ttlMs' in operation) this.#countLeased(1, operation.key.includes(waitingFolder));
    switch (operation.kind) {
      case 'put':
        // The key of a new job is not known before apply. It is missing, which LevelDB's filters tell from memory.
        if (operation.enqueue === undefined) this.#keys.push(operation.key);
        return;
      case 'get':
      case 'add':
        this.#keys.push(operation.key);
        return;
      case 'delete':
        this.#delete(operation);
        return;
      case 'range':
        this.#read(
          operation.range,
          rangeNeed(operation),
          operation.keysOnly || operation.countOnly ? {} : { values: 'returned', whole: operation.limit === 0 },
        );
        return;
      case 'txn':
        this.#txn(operation);
        return;
    }
  }

  #delete({ range, prev, claim }: DeleteOperation): void {
    if (claim !== undefined) {
      this.#read(range, claim.limit, { values: 'returned' });
      this.#countLeased(claim.limit, !isPlainQueue(range));
      if (isPlainQueue(range)) {
        this.#claims.set(range.start, (this.#claims.get(range.start) ?? 0) + claim.limit);
        this.#claimed += claim.limit;
      } else this.#rangeDeletes.push({ range, most: claim.limit });
      return;
    }
    // A delete is refused at the first record beyond the revision's size, and 10,000 values could take gigabytes.
    const { changesPerRevision, revisionBytes } = replicatedLimits;
    this.#read(range, changesPerRevision + 1, {
      values: prev ? 'returned' : undefined,
      whole: true,
      bytes: revisionBytes,
    });
    const key = onlyKey(range);
    if (key === undefined) this.#rangeDeletes.push({ range, most: changesPerRevision });
    else this.#keyDeletes.push(key);
    if (key?.includes(waitingFolder) === true) this.#waitingDeletes++;
  }

  #read(range: KeyRange, limit: number, use: RangeUse = {}): void {
    const key = onlyKey(range);
    // Spelled out, because V8 is slow to add properties to a spread object.
    const { values, whole = false, bytes = replicatedLimits.resultBytes } = use;
    const [command, first] = [this.#command, this.#first];
    if (key === undefined)
      this.#ranges.push({
        range,
        limit: limit + this.#surplus(range),
        bytes,
        command,
        first,
        values,
        whole,
        stopBytes: Infinity,
      });
    else this.#keys.push(key);
  }
}

/** Whether a range is the waiting jobs of a queue, and not within those of another. */
function isPlainQueue(range: KeyRange): boolean {
  return isClaimable(range) && range.start.indexOf(waitingFolder) === range.start.length - waitingFolder.length;
}

/** The read set of one request. */
export function readSetOf(request: WriteRequest): WantedReads {
  const gathered = new ReadSet();
  gathered.add(request);
  return gathered.finish();
}

type WriteOperation = Extract<WriteRequest, { readonly kind: Operation['kind'] }>;

function isOperation(request: WriteRequest): request is WriteOperation {
  return request.kind === 'put' || request.kind === 'delete' || request.kind === 'add' || request.kind === 'txn';
}

/** Whether a request reads ranges. Only then can earlier deletes in its entry affect its prefetch. */
export function readsRanges(request: WriteRequest): boolean {
  return request.kind !== 'put' && request.kind !== 'add' && readSetOf(request).ranges.length > 0;
}

/**
 * The most bytes of values that a transaction may look up by key. Values that exceed the prefetch's capacity are read
 * synchronously in apply, so a transaction that any read-only account can send gets a lower limit.
 */
export function lookupBytesMax(txn: TxnOperation): number {
  return onlyReads(txn) ? replicatedLimits.revisionBytes / 2 : replicatedLimits.revisionBytes;
}

function onlyReads(operation: Operation): boolean {
  if (operation.kind === 'txn') return operation.success.every(onlyReads) && operation.failure.every(onlyReads);
  return operation.kind === 'get' || operation.kind === 'range';
}
