import { createHash } from 'node:crypto';
import { invalid } from '@coterie/errors';
import { kindOf, nearestName } from '@coterie/kv';
import { replicatedLimits } from '@coterie/kv/commands';
import { normalizeSecret } from '@coterie/transport-ws/parts';
import { checkedSecrets, isObject } from './value-checks.js';

/** A client's permission on keys. Each role includes the preceding ones. `admin` can also compact. */
export type ClientRole = 'read' | 'write' | 'admin';
export const roles = ['read', 'write', 'admin'] as const satisfies readonly ClientRole[];

/** A client's request for access to keys, as passed to `allow`. */
export interface Access {
  /** The client's name. */
  readonly client: string;
  readonly role: ClientRole;
  /** Whether every accessed key starts with `prefix`. */
  within(prefix: string): boolean;
  /** Whether any accessed key may start with `prefix`. To deny a prefix, require `!touches('secret/')`. */
  touches(prefix: string): boolean;
}

/** A client's permissions. */
export interface RightsOptions {
  /** Roles by key prefix. The empty prefix matches all keys. */
  readonly roles?: Readonly<Record<string, ClientRole>> | undefined;
  /** A custom authorization check, used instead of `roles`. If it throws, access is denied. */
  readonly allow?: ((access: Access) => boolean) | undefined;
  /**
   * Allows the client to change the membership and to transfer leadership. No role implies it, and it grants no access
   * to keys. Default: false.
   */
  readonly manage?: boolean | undefined;
}

/** The credentials and permissions of a named remote client. */
export interface ClientAccount extends RightsOptions {
  /**
   * The client's secret. List two during rotation. Without a secret, the client authenticates with a certificate for
   * its name, which requires `listen.tls.ca`.
   */
  readonly secret?: string | readonly string[] | undefined;
}

const fields = ['secret', 'roles', 'allow', 'manage'];
/** A lease revocation carries all of a client's prefixes in one command. */
const prefixBytesMax = 100_000;
const shares = 2 ** 24;
const example = "{ billing: { secret: '…', roles: { 'billing/': 'write' } } }";

/**
 * @param certificates whether a client can authenticate with a certificate
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option, and never contains a secret
 */
export function checkClients(clients: unknown, clusterSecret: unknown, certificates: boolean): void {
  if (clients === undefined) return;
  if (!isObject(clients)) throw invalid('clients', `must be an object such as ${example}, not ${kindOf(clients)}`);
  const byShare = new Map<number, string>();
  for (const [name, account] of Object.entries(clients)) {
    const argument = `clients.${name}`;
    if (!/^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$/.test(name))
      throw invalid(argument, 'must have a name of 1 to 128 letters, digits, dots, dashes or underscores');
    if (!isObject(account))
      throw invalid(argument, `must be an object such as the one in ${example}, not ${kindOf(account)}`);
    for (const field of Object.keys(account))
      if (!fields.includes(field))
        throw invalid(
          // In YAML, `secret:VALUE` without a space is one key.
          `${argument}.${field.replace(/[:=].*/s, ':…')}`,
          `is not an option: did you mean ${nearestName(field, fields) ?? fields.join(', ')}?`,
        );
    if (account['secret'] === undefined && !certificates)
      throw invalid(
        `${argument}.secret`,
        'is required: without listen.tls, the client cannot authenticate with a certificate',
      );
    checkSecrets(`${argument}.secret`, account['secret'], clusterSecret);
    checkRoles(argument, account);
    const other = byShare.get(shareOf(name));
    if (other !== undefined)
      throw invalid(argument, `must have another name: its lease ids would collide with those of '${other}'`);
    byShare.set(shareOf(name), name);
  }
}

function checkSecrets(argument: string, given: unknown, clusterSecret: unknown): void {
  const normalized = checkedSecrets(argument, given).map(normalizeSecret);
  if (
    [clusterSecret].flat().some((secret) => typeof secret === 'string' && normalized.includes(normalizeSecret(secret)))
  )
    throw invalid(argument, 'must differ from cluster.secret, which grants full access as a peer');
}

/**
 * Validates an account's `roles`, `allow` and `manage`.
 *
 * @param argument the account's name in the error
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkRoles(argument: string, account: Readonly<Record<string, unknown>>): void {
  const { roles: granted, allow, manage } = account;
  if (manage !== undefined && typeof manage !== 'boolean')
    throw invalid(`${argument}.manage`, `must be true or false, not ${kindOf(manage)}`);
  // An operator's account needs no access to keys.
  if (manage === true && granted === undefined && allow === undefined) return;
  if ((granted === undefined) === (allow === undefined))
    throw invalid(argument, "needs either roles such as { 'billing/': 'write' }, or an allow function");
  if (allow !== undefined && typeof allow !== 'function')
    throw invalid(`${argument}.allow`, `must be a function, not ${kindOf(allow)}`);
  if (granted === undefined) return;
  if (!isObject(granted))
    throw invalid(`${argument}.roles`, `must be an object such as { 'billing/': 'write' }, not ${kindOf(granted)}`);
  const prefixes = Object.keys(granted);
  const bytes = prefixes.reduce((sum, prefix) => sum + Buffer.byteLength(prefix), 0);
  if (prefixes.length > replicatedLimits.leaseRanges || bytes > prefixBytesMax) {
    const limits = `${replicatedLimits.leaseRanges} prefixes of ${prefixBytesMax} bytes together`;
    throw invalid(`${argument}.roles`, `has more than ${limits}: use an allow function instead`);
  }
  for (const [prefix, role] of Object.entries(granted))
    if (!roles.includes(role as ClientRole))
      throw invalid(`${argument}.roles['${prefix}']`, `must be one of ${roles.join(', ')}`);
}

/** The index of a client's range of lease ids. It is the same on every member, and must be unique per client. */
export function shareOf(client: string): number {
  return createHash('sha256').update(client).digest().readUInt32BE(0) % shares;
}
