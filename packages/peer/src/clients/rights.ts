import { CoterieError } from '@coterie/errors';
import {
  disjointRanges,
  inRange,
  keyAlone,
  onlyKey,
  prefixRange,
  type KeyRange,
  type LeaseHandle,
  type Operation,
  type WriteRequest,
} from '@coterie/kv/commands';
import { roles, type Access, type ClientRole, type RightsOptions } from '../options/client-accounts.js';
import { ClientLeases } from './client-leases.js';

/** Keys that a request touches, and the role that it takes. */
export interface Need {
  readonly role: ClientRole;
  readonly range: KeyRange;
}

/** What a request does with a lease. */
export interface LeaseUse {
  readonly id: number;
  /** Of the one that is meant: an id may be given again. Left out or 0: whichever has the id. */
  readonly generation?: number;
  /** Tie a key to it; see how long it lives and what it has; keep it alive; end it, and with it all its keys. */
  readonly use: 'tie' | 'see' | 'keep' | 'end';
}

/** No lease has it: stores count theirs from far above. */
const goneGeneration = 1;
/** Keys of a lease that are looked at for each one that is tied to it. */
const looksMax = 100;

/** Roles that a refusal names. */
const grantsNamed = 20;

/** Undefined: there is no such lease. */
type KeysOfLease = (id: number, generation?: number) => readonly string[] | undefined;

const everything: KeyRange = { start: '' };

/** What one client may do. */
export class Rights {
  readonly #client: string;
  readonly #grants: readonly { readonly role: ClientRole; readonly text: string }[];
  /** Where it has a role or a higher one. */
  readonly #ranges: Readonly<Record<ClientRole, readonly KeyRange[]>>;
  readonly #allow: RightsOptions['allow'];
  readonly leases: ClientLeases;

  constructor(client: string, { roles: granted = {}, allow }: RightsOptions) {
    this.#client = client;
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

  /** @throws CoterieError ERR_PERMISSION that names the client, the key and what it may do */
  check(needs: Iterable<Need>): void {
    for (const need of needs) if (!this.#allows(need)) throw this.#refusal(need.role, rangeText(need.range));
  }

  /** Where it may write; undefined for everywhere, and where only its hook can tell. */
  get reach(): readonly KeyRange[] | undefined {
    const everywhere = this.#allow !== undefined || this.#allows({ role: 'write', range: everything });
    return everywhere ? undefined : this.#ranges.write;
  }

  /** Whether it may learn that this key exists: it may read or write it. */
  reaches(key: string): boolean {
    const range = keyAlone(key);
    return this.#allows({ role: 'read', range }) || this.#allows({ role: 'write', range });
  }

  /** Whether it may read all keys with this prefix. */
  sees(prefix: string): boolean {
    return this.#allows({ role: 'read', range: rangeOf(prefix) });
  }

  /**
   * Whether it may use a lease: its own in every way, but it ends one only as long as it may write all that it has. One
   * of somebody else as far as it may do the same with the keys.
   *
   * @throws CoterieError ERR_PERMISSION that does not name the keys: they may be secret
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
   * Those of a renewal that it may keep alive. The others stand there as leases that are gone: one refusal must not
   * cost a client all the leases that it renews with it.
   *
   * @throws CoterieError ERR_PERMISSION when none is left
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
    // The log says so, and to everybody the same.
    if (keys === undefined) return true;
    const allows = (key: string): boolean => this.#allows({ role, range: keyAlone(key) });
    // Whoever may take one of its keys away does no harm by tying another one to it.
    const may = use === 'tie' ? keys.slice(0, looksMax).some(allows) : keys.length > 0 && keys.every(allows);
    return may || (own && keys.length === 0) || this.#allows({ role, range: everything });
  }

  /**
   * Whether it may have leases: who may write nothing has no use for them.
   * @param id of its own choice; 0: none
   * @throws CoterieError ERR_PERMISSION
   */
  checkNewLease(id: number): void {
    const may =
      id === 0 || this.leases.owns(id) ? this.#mayWriteSomething : this.#allows({ role: 'write', range: everything });
    const subject = id === 0 ? 'any key, which a lease requires' : `all keys, which a lease with the id ${id} requires`;
    if (!may) throw this.#refusal('write', subject);
  }

  /** A hook is asked about a key at the beginning of each prefix that it asks about itself. */
  get #mayWriteSomething(): boolean {
    if (this.#allow === undefined) return this.#grants.some(({ role }) => role !== 'read');
    const asked = new Set(['']);
    for (const key of asked) {
      const holds = (prefix: string): boolean => {
        if (asked.size < looksMax) asked.add(prefix);
        return key.startsWith(prefix);
      };
      if (this.#says({ role: 'write', within: holds, touches: holds })) return true;
    }
    return false;
  }

  #allows({ role, range }: Need): boolean {
    if (this.#allow !== undefined)
      return this.#says({
        role,
        within: (prefix) => covers(rangeOf(prefix), range),
        touches: (prefix) => overlap(rangeOf(prefix), range),
      });
    return this.#ranges[role].some((granted) => covers(granted, range));
  }

  /** What the hook answers. */
  #says(access: Omit<Access, 'client'>): boolean {
    try {
      // A promise, say, is no yes.
      const answer: unknown = this.#allow?.({ client: this.#client, ...access });
      return answer === true;
    } catch {
      return false;
    }
  }

  /** @param subject what the request named, and nothing else */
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

/** Whether the answer has a value that was there before, or shows why a condition did not hold. */
function tellsValues(request: WriteRequest | Operation): boolean {
  return request.kind === 'add' || ('prev' in request && request.prev) || 'ifRevision' in request;
}

/** What a write touches, except through leases. */
export function* needsOf(request: WriteRequest | Operation): Iterable<Need> {
  switch (request.kind) {
    case 'put':
    case 'add':
      yield { role: 'write', range: keyAlone(request.key) };
      if (tellsValues(request)) yield { role: 'read', range: keyAlone(request.key) };
      return;
    case 'delete':
      yield { role: 'write', range: request.range };
      if (tellsValues(request)) yield { role: 'read', range: request.range };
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

/** What a write does with leases that exist, but for renewals (see `renewable`). */
export function* leasesOf(request: WriteRequest | Operation): Iterable<LeaseUse> {
  switch (request.kind) {
    case 'put':
      if (typeof request.lease === 'number') yield { id: request.lease, use: 'tie' };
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
  // Nothing is in a range that ends before it begins.
  if (asked.end !== undefined && asked.end <= asked.start) return true;
  if (!inRange(asked.start, granted)) return false;
  return granted.end === undefined || (asked.end !== undefined && asked.end <= granted.end);
}

function overlap(a: KeyRange, b: KeyRange): boolean {
  return (a.end === undefined || b.start < a.end) && (b.end === undefined || a.start < b.end);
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
  // On one line, and nothing that a terminal would obey.
  return text.replace(/\p{Cc}/gu, (each) => `\\x${each.charCodeAt(0).toString(16).padStart(2, '0')}`);
}
