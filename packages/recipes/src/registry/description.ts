import { invalidWrite } from '@coterie/errors';
import { jsonText } from '@coterie/kv';
import { parseUrl } from '@coterie/system';
import { checkDuration } from '../kernel/arguments.js';
import { wellFormed } from '../kernel/names.js';
import { checkInteger } from '../kernel/numbers.js';
import { checksOf, type Check, type ReadyCheck } from './health/check.js';
import { urlOf, type InstanceRecord } from './instance.js';

/** The instance to register. */
export interface InstanceDescription<M extends object> {
  /** The name of the service. */
  name: string;
  /** Identifies the instance within its service. An existing registration with this id is replaced. Default: unique. */
  id?: string | undefined;
  /** The host name or IP address at which callers reach the instance. */
  address: string;
  /** 1 to 65,535. */
  port: number;
  /** The scheme of the instance's URL. Default: `http`. */
  protocol?: string | undefined;
  /**
   * Share of the load relative to other instances, 0 to 1,000,000. An instance with weight 0 is picked only if there is
   * no other. Default: 1.
   */
  weight?: number | undefined;
  /** The zone of the instance, for `zoneAware` balancing. */
  zone?: string | undefined;
  /** The application version. The registry only passes it on to callers. */
  version?: string | undefined;
  /** Application data for callers. Must be an object that can be stored as JSON. */
  meta?: M | undefined;
  /** Up to 16 health checks, all of which must pass. Default: none; the instance passes while its process lives. */
  checks?: readonly Check[] | undefined;
  /** After the instance starts to pass, its weight rises from 10 % to 100 % over this time, in ms. Default: 0. */
  slowStartMs?: number | undefined;
}

/** A validated description. `id` is undefined if it has to be generated. */
export interface ReadyDescription {
  readonly name: string;
  readonly id: string | undefined;
  readonly record: Omit<InstanceRecord, 'id' | 'status' | 'epoch' | 'hasPassed'>;
  readonly checks: readonly ReadyCheck[];
}

const endpoint = ['address', 'port', 'protocol'];
const known = ['name', 'id', ...endpoint, 'weight', 'zone', 'version', 'meta', 'checks', 'slowStartMs'];
const portMax = 65_535;
/** Balancers sum the weights, so huge values would lose precision. */
const weightMax = 1_000_000;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function described(what: InstanceDescription<object>): ReadyDescription {
  if (typeof what !== 'object' || what === null) throw invalidWrite('what', 'must be an object');
  for (const name in what)
    if (!known.includes(name)) throw invalidWrite(name, `is not an instance option: use ${known.join(', ')}`);
  const { name, id, port, protocol = 'http', weight = 1, zone, version, meta = {}, checks = [], slowStartMs } = what;
  const address = addressOf(what.address);
  checkInteger('port', port, 1, portMax);
  if (typeof protocol !== 'string' || !/^[a-z][a-z0-9+.-]*$/i.test(protocol))
    throw invalidWrite('protocol', "must be a URL scheme, such as 'http'");
  if (!(typeof weight === 'number' && weight >= 0 && weight <= weightMax))
    throw invalidWrite('weight', `must be a number from 0 to ${weightMax}`);
  if (slowStartMs !== undefined) checkDuration(slowStartMs, 'slowStartMs');
  for (const [argument, text] of Object.entries({ id, zone, version }))
    if (text !== undefined) wellFormed(argument, text);
  if (typeof meta !== 'object' || meta === null || Array.isArray(meta)) throw invalidWrite('meta', 'must be an object');
  // JSON would store Infinity as null, which readers take for no slow start.
  const rampMs = slowStartMs === undefined ? undefined : Math.min(slowStartMs, Number.MAX_SAFE_INTEGER);
  const record = { address, port, protocol, zone, version, weight, slowStartMs: rampMs, meta };
  if (!parseUrl(urlOf(record))) throw invalidWrite('address', 'must be valid as the host of a URL');
  return {
    name,
    id,
    // A copy, so that later changes to the caller's object have no effect.
    record: { ...record, meta: JSON.parse(jsonText(meta, 'meta')) as object },
    checks: checksOf(checks, urlOf(record)),
  };
}

/** Also accepts an IPv6 address in brackets. */
function addressOf(address: unknown): string {
  wellFormed('address', address);
  const bare = /^\[(.*)\]$/.exec(address)?.[1] ?? address;
  if (/[\s/?#@[\]]/.test(bare) || /^[^:]*:\d+$/.test(bare))
    throw invalidWrite('address', 'must be a host name or an IP address, without scheme, port or path');
  return bare;
}
