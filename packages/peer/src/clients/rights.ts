import { CoterieError } from '@coterie/errors';
import {
  claimedKey,
  disjointRanges,
  inRange,
  keyAlone,
  onlyKey,
  parseJobKey,
  prefixRange,
  rangesOverlap,
  type KeyRange,
  type LeaseHandle,
  type Operation,
  type WriteRequest,
} from '@coterie/kv/commands';
import { roles, type Access, type ClientRole, type RightsOptions } from '../options/client-accounts.js';
import { ClientLeases } from './client-leases.js';

/** A key range that a request accesses, and the role that this requires. */
export interface Need {
  readonly role: ClientRole;
  readonly range: KeyRange;
}

/** What a request does with a lease. */
export interface LeaseUse {
  readonly id: number;
  /** Identifies the lease if its id is reused. Omitted or 0: any generation. */
  readonly generation?: number;
  /** Attach a key; read its TTL and keys; renew it; revoke it and delete its keys. */
  readonly use: 'tie' | 'see' | 'keep' | 'end';
}

/** No lease has this generation: stores count from a much higher number. */
const goneGeneration = 1;
/** The most lease keys or prefixes that one check examines. */
const probesMax = 100;

/** The most grants that an error message lists. */
const grantsNamed = 20;

/** Returns undefined if the lease does not exist. */
type KeysOfLease = (id: number, generation?: number) => readonly string[] | undefined;

const everything: KeyRange = { start: '' };

/** The permissions of one named client. */
export class Rights {
  readonly #client: string;
  readonly #grants: readonly { readonly role: ClientRole; readonly text: string }[];
  /** The ranges in which the client has at least each role. */
  readonly #ranges: Readonly<Record<ClientRole, readonly KeyRange[]>>;
  readonly #allow: RightsOptions['allow'];
  readonly leases: ClientLeases;
  /** Whether the account has `manage: true`. */
  readonly manages: boolean;

  constructor(client: string, { roles: granted = {}, allow, manage }: RightsOptions) {
    this.#client = client;
    this.manages = manage === true;
    this.leases = new ClientLeases(client);
    this.#allow = allow;
    const rangesOf = (role: ClientRole): readonly KeyRange[] => {
      const prefixes = Object.keys(granted).filter((prefix) => roles.indexOf(granted[prefix]!) >= roles.indexOf(role));
      return disjointRanges(prefixes.map(rangeOf));
    };
    this.#ranges = { read: rangesOf('read'), write: rangesOf('write'), admin: rangesOf('admin') };
    this.#grants = Object.entries(granted).map(([prefix, role]) => ({
      role,
      text: prefix === '' ? `${role} on all keys` : `${role} on '${prefix}'`,
    }));
  }

  /** @throws CoterieError ERR_PERMISSION that names the client, the key and the client's grants */
  check(needs: Iterable<Need>): void {
    for (const need of needs) if (!this.#allows(need)) throw this.#refusal(need.role, rangeText(need.range));
  }

  /**
   * Authorizes an operation on the cluster itself, such as a membership change.
   *
   * @param action completes "may not …", for example 'remove a member'
   * @throws CoterieError ERR_PERMISSION unless the account has `manage: true`
   */
  checkManage(action: string): void {
    if (this.manages) return;
    const message = `the client '${this.#client}' may not ${action}: its account needs manage: true`;
    throw new CoterieError('ERR_PERMISSION', { message, outcome: 'not-applied' });
  }

  /** The writable ranges. Undefined if all keys are writable, or if an `allow` function decides. */
  get reach(): readonly KeyRange[] | undefined {
    const everywhere = this.#allow !== undefined || this.#allows({ role: 'write', range: everything });
    return everywhere ? undefined : this.#ranges.write;
  }

  /** Whether the client may learn that this key exists, which requires read or write access. */
  reaches(key: string): boolean {
    const range = keyAlone(key);
    return this.#allows({ role: 'read', range }) || this.#allows({ role: 'write', range });
  }

  /** Whether the client may read all keys with this prefix. */
  sees(prefix: string): boolean {
    return this.#allows({ role: 'read', range: rangeOf(prefix) });
  }

  /**
   * Authorizes the use of a lease. A client may use its own leases freely, but revokes one only if it may write all its
   * keys. For another owner's lease, it needs the matching access to the lease's keys.
   *
   * @throws CoterieError ERR_PERMISSION, without the keys, which may be secret
   */
  checkLease(asked: LeaseUse, keysOf: KeysOfLease): void {
    if (this.#mayUse(asked, keysOf)) return;
    const role = asked.use === 'see' ? 'read' : 'write';
    throw this.#refusal(
      role,
      `lease ${asked.id}: it belongs to another owner, or has keys that this client may not ${role}`,
    );
  }

  /**
   * Filters a batch of renewals. Forbidden leases are replaced by ones that do not exist, so that one refusal does not
   * fail the whole batch.
   *
   * @throws CoterieError ERR_PERMISSION if all are forbidden
   */
  renewable(leases: readonly LeaseHandle[], keysOf: KeysOfLease): readonly LeaseHandle[] {
    const may = leases.map((lease) => this.#mayUse({ ...lease, use: 'keep' }, keysOf));
    if (!may.includes(true)) for (const lease of leases) this.checkLease({ ...lease, use: 'keep' }, keysOf);
    return leases.map((lease, at) => (may[at] === true ? lease : { ...lease, generation: goneGeneration }));
  }

  #mayUse({ id, generation, use }: LeaseUse, keysOf: KeysOfLease): boolean {
    const own = this.leases.owns(id);
    if (own && use !== 'end') return true;
    const role = use === 'see' ? 'read' : 'write';
    const keys = keysOf(id, generation);
    // Apply reports a missing lease in the same way to every client.
    if (keys === undefined) return true;
    const allows = (key: string): boolean => this.#allows({ role, range: keyAlone(key) });
    // A client that may delete one of the lease's keys gains nothing by attaching another.
    const may = use === 'tie' ? keys.slice(0, probesMax).some(allows) : keys.length > 0 && keys.every(allows);
    return may || (own && keys.length === 0) || this.#allows({ role, range: everything });
  }

  /**
   * Authorizes a new lease. That requires write access to at least one key.
   *
   * @param id the id that the client chose, or 0
   * @throws CoterieError ERR_PERMISSION
   */
  checkNewLease(id: number): void {
    const may =
      id === 0 || this.leases.owns(id) ? this.#mayWriteSomething : this.#allows({ role: 'write', range: everything });
    const subject = id === 0 ? 'any key, which a lease requires' : `all keys, which a lease with the id ${id} requires`;
    if (!may) throw this.#refusal('write', subject);
  }

  /** An `allow` function is probed with the first key of each prefix that it tests. */
  get #mayWriteSomething(): boolean {
    if (this.#allow === undefined) return this.#grants.some(({ role }) => role !== 'read');
    const asked = new Set(['']);
    for (const key of asked) {
      const holds = (prefix: string): boolean => {
        if (asked.size < probesMax) asked.add(prefix);
        return key.startsWith(prefix);
      };
      if (this.#askHook({ role: 'write', within: holds, touches: holds })) return true;
    }
    return false;
  }

  #allows({ role, range }: Need): boolean {
    if (this.#allow !== undefined)
      return this.#askHook({
        role,
        within: (prefix) => covers(rangeOf(prefix), range),
        touches: (prefix) => rangesOverlap(rangeOf(prefix), range),
      });
    return this.#ranges[role].some((granted) => covers(granted, range));
  }

  /** Calls the `allow` function. */
  #askHook(access: Omit<Access, 'client'>): boolean {
    try {
      // Only `true` grants access. A promise, for example, does not.
      const answer: unknown = this.#allow?.({ client: this.#client, ...access });
      return answer === true;
    } catch {
      return false;
    }
  }

  /** @param subject only what the request itself named */
  #refusal(role: ClientRole, subject: string): CoterieError {
    const what = { read: 'read', write: 'write', admin: 'administrate' }[role];
    const named = this.#grants.slice(0, grantsNamed).map(({ text }) => text);
    const more = this.#grants.length - named.length;
    const has = named.length === 0 ? 'no role' : named.join(', ') + (more > 0 ? `, and ${more} more` : '');
    const may = this.#allow !== undefined ? 'its allow function denies it' : `it has ${has}`;
    const message = `the client '${this.#client}' may not ${what} ${subject}: ${may}`;
    return new CoterieError('ERR_PERMISSION', { message });
  }
}

/** Whether the result reveals a previous value, or why a condition failed. */
function revealsValues(request: WriteRequest | Operation): boolean {
  return request.kind === 'add' || ('prev' in request && request.prev) || 'ifRevision' in request;
}

/** The keys that a write accesses, except through leases. */
export function* needsOf(request: WriteRequest | Operation): Iterable<Need> {
  switch (request.kind) {
    case 'put':
    case 'add':
      if ('enqueue' in request) yield { role: 'write', range: prefixRange(parseJobKey(request.key)!.queue) };
      yield { role: 'write', range: keyAlone(request.key) };
      if (revealsValues(request)) yield { role: 'read', range: keyAlone(request.key) };
      return;
    case 'delete':
      yield { role: 'write', range: request.range };
      if (request.claim !== undefined)
        yield { role: 'write', range: prefixRange(claimedKey(request.range, request.range.start)) };
      if (revealsValues(request)) yield { role: 'read', range: request.range };
      return;
    case 'get':
      yield { role: 'read', range: keyAlone(request.key) };
      return;
    case 'range':
      yield { role: 'read', range: request.range };
      return;
    case 'txn':
      for (const { range } of request.compare) yield { role: 'read', range };
      for (const branch of [request.success, request.failure]) for (const each of branch) yield* needsOf(each);
      return;
    case 'grantLease':
    case 'attachLease':
    case 'renewLeases':
    case 'revokeLease':
      return;
    default:
      yield { role: 'admin', range: everything };
  }
}

/** The existing leases that a write uses. Renewals are handled by `renewable`. */
export function* leasesOf(request: WriteRequest | Operation): Iterable<LeaseUse> {
  switch (request.kind) {
    case 'put':
      if (typeof request.lease === 'number') yield { id: request.lease, use: 'tie' };
      return;
    case 'delete':
      if (request.claim !== undefined) yield { id: request.claim.lease, use: 'tie' };
      return;
    case 'txn':
      for (const branch of [request.success, request.failure]) for (const each of branch) yield* leasesOf(each);
      return;
    case 'attachLease':
      yield { id: request.id, use: request.renew ? 'keep' : 'see' };
      return;
    case 'revokeLease':
      yield { id: request.id, generation: request.generation, use: 'end' };
      return;
    default:
  }
}

function rangeOf(prefix: string): KeyRange {
  return prefixRange(Buffer.from(prefix, 'utf8').toString('latin1'));
}

function covers(granted: KeyRange, asked: KeyRange): boolean {
  // An empty range needs no access.
  if (asked.end !== undefined && asked.end <= asked.start) return true;
  if (!inRange(asked.start, granted)) return false;
  return granted.end === undefined || (asked.end !== undefined && asked.end <= granted.end);
}

function rangeText(range: KeyRange): string {
  const { start, end } = range;
  if (start === '' && end === undefined) return 'all keys';
  if (onlyKey(range) !== undefined) return `the key '${shown(start)}'`;
  if (end === prefixRange(start).end) return `keys with the prefix '${shown(start)}'`;
  return `keys from '${shown(start)}'${end === undefined ? ' on' : ` to '${shown(end)}'`}`;
}

function shown(key: string): string {
  const text = Buffer.from(key, 'latin1').toString('utf8').slice(0, 100);
  // Escapes control characters, so that the text is one line and safe for a terminal.
  return text.replace(/\p{Cc}/gu, (each) => `\\x${each.charCodeAt(0).toString(16).padStart(2, '0')}`);
}
