/**
 * The state of an instance.
 *
 * - `passing`: healthy.
 * - `warning`: picked with half its weight.
 * - `critical`: its checks fail, or have no result yet.
 * - `draining`: shutting down; not picked.
 * - `maintenance`: temporarily out of rotation; not picked.
 */
export type InstanceStatus = 'passing' | 'warning' | 'critical' | 'draining' | 'maintenance';

/** A registered endpoint of a service. */
export interface Instance<M = Readonly<Record<string, unknown>>> {
  readonly id: string;
  /** The name of its service. */
  readonly name: string;
  readonly address: string;
  readonly port: number;
  /** `protocol://address:port`, without a trailing slash. */
  readonly url: string;
  readonly zone?: string;
  readonly version?: string;
  /** Share of the load relative to other instances. In a pick, it is reduced during slow start and by a warning. */
  readonly weight: number;
  readonly status: InstanceStatus;
  readonly meta: M;
}

/** The stored form of an instance. */
export interface InstanceRecord {
  readonly id: string;
  readonly address: string;
  readonly port: number;
  readonly protocol: string;
  readonly zone?: string | undefined;
  readonly version?: string | undefined;
  readonly weight: number;
  readonly slowStartMs?: number | undefined;
  readonly status: InstanceStatus;
  readonly meta: object;
  /** The number of sessions under which its process has registered it. */
  readonly epoch: number;
  /** Whether its checks have ever passed. Records that release 0.2.0 stored lack it. */
  readonly hasPassed?: boolean;
  /** Why it is not `passing`. */
  readonly reason?: string | undefined;
  /** Whether an operator has put it into maintenance. Records that were stored before 0.4.0 lack it. */
  readonly held?: boolean;
  /** Only an operator writes this. The instance's process carries it out, and writes the record without it. */
  readonly order?: 'maintenance' | 'resume' | 'deregister';
}

/** An instance with the history that this process has observed. */
export interface Known {
  readonly instance: Instance;
  readonly slowStartMs: number;
  /** When it was first seen to pass; `-Infinity` if it already passed when the view was loaded. */
  readonly passingSinceMs: number;
  /** Whether its checks have ever passed. */
  readonly hasPassed: boolean;
  /** Changes when another process takes over the id. */
  readonly incarnation: number;
  readonly lease: number | undefined;
  /** When its lease was seen to expire. */
  readonly expiredAtMs?: number;
}

/** The base URL of an instance. */
export function urlOf({ protocol, address, port }: Pick<InstanceRecord, 'protocol' | 'address' | 'port'>): string {
  return `${protocol}://${address.includes(':') ? `[${address}]` : address}:${port}`;
}

/** The public, frozen form of a stored instance. */
export function instanceOf(name: string, record: InstanceRecord): Instance {
  const { id, address, port, zone, version, weight, status, meta } = record;
  const optional = { ...(zone !== undefined && { zone }), ...(version !== undefined && { version }) };
  const frozenMeta = Object.freeze(meta) as Instance['meta'];
  return Object.freeze({ id, name, address, port, url: urlOf(record), ...optional, weight, status, meta: frozenMeta });
}
