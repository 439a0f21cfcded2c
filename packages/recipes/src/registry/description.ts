import { invalidWrite } from '@coterie/errors';
import { jsonText } from '@coterie/kv';
import { wellFormed } from '../kernel/names.js';
import { checksOf, type Check, type ReadyCheck } from './health/check.js';
import { urlOf, type InstanceRecord } from './instance.js';

/** What is registered. */
export interface InstanceDescription<M extends object> {
  /** Of the service. */
  name: string;
  /** Whoever registers one that is taken replaces it. Default: one that nobody else has. */
  id?: string | undefined;
  /** Where others reach it: a host name or an IP address. */
  address: string;
  port: number;
  /** Of its URL. Default `http`. */
  protocol?: string | undefined;
  /** How much of the load it takes, beside others. 0: none, while there is anybody else. Up to 1,000,000. Default 1. */
  weight?: number | undefined;
  zone?: string | undefined;
  version?: string | undefined;
  /** What else others are to know: an object as JSON. */
  meta?: M | undefined;
  /** What decides whether others pick it; all have to pass. Left out: it passes for as long as its process lives. */
  checks?: readonly Check[] | undefined;
  /** For how long its share of the load grows after it has begun to pass, in ms. */
  slowStartMs?: number | undefined;
}

/** A description, checked and complete but for an id that is to be made. */
export interface ReadyDescription {
  readonly name: string;
  readonly id: string | undefined;
  readonly record: Omit<InstanceRecord, 'id' | 'status' | 'epoch' | 'hasPassed'>;
  readonly checks: readonly ReadyCheck[];
}

const known: ReadonlySet<string> = new Set([
  ...['name', 'id', 'address', 'port', 'protocol', 'weight', 'zone', 'version', 'meta', 'checks', 'slowStartMs'],
]);
const portMax = 65_535;
/** Balancers add weights up, and compare what is left of the sum. */
const weightMax = 1_000_000;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function described(what: InstanceDescription<object>): ReadyDescription {
  if (typeof what !== 'object' || what === null) throw invalidWrite('what', 'must be an object');
  for (const name in what) if (!known.has(name)) throw invalidWrite(name, 'is nothing that an instance has');
  const { name, id, port, protocol = 'http', weight = 1, zone, version, meta = {}, checks = [], slowStartMs } = what;
  const address = addressOf(what.address);
  if (!Number.isInteger(port) || port < 1 || port > portMax) throw invalidWrite('port', `must be from 1 to ${portMax}`);
  if (typeof protocol !== 'string' || !/^[a-z][a-z0-9+.-]*$/i.test(protocol))
    throw invalidWrite('protocol', "must be the beginning of a URL, as 'http'");
  if (!(typeof weight === 'number' && weight >= 0 && weight <= weightMax))
    throw invalidWrite('weight', `must be a number from 0 to ${weightMax}`);
  if (slowStartMs !== undefined && !(typeof slowStartMs === 'number' && slowStartMs >= 0))
    throw invalidWrite('slowStartMs', 'must be a number from 0 on');
  for (const [argument, text] of Object.entries({ id, zone, version }))
    if (text !== undefined) wellFormed(argument, text);
  if (typeof meta !== 'object' || meta === null || Array.isArray(meta)) throw invalidWrite('meta', 'must be an object');
  // JSON would store Infinity as null, which readers take for no slow start.
  const rampMs = slowStartMs === undefined ? undefined : Math.min(slowStartMs, Number.MAX_SAFE_INTEGER);
  const record = { address, port, protocol, zone, version, weight, slowStartMs: rampMs, meta };
  if (!URL.canParse(urlOf(record))) throw invalidWrite('address', 'must be one that a URL can have');
  return {
    name,
    id,
    // As it is now: what its owner changes later is another description.
    record: { ...record, meta: JSON.parse(jsonText(meta, 'meta')) as object },
    checks: checksOf(checks, urlOf(record)),
  };
}

/** An IPv6 address may come as URLs have it. */
function addressOf(address: unknown): string {
  wellFormed('address', address);
  const bare = /^\[(.*)\]$/.exec(address)?.[1] ?? address;
  if (/[\s/?#@[\]]/.test(bare) || /^[^:]*:\d+$/.test(bare))
    throw invalidWrite('address', 'must be a host name or an IP address alone');
  return bare;
}
