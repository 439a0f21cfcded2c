/**
 * What an instance is good for. `passing`; `warning`: for half of what it takes otherwise; `critical`: its checks fail;
 * `draining`: it goes; `maintenance`: it was taken out for a while.
 */
export type InstanceStatus = 'passing' | 'warning' | 'critical' | 'draining' | 'maintenance';

/** One process, or one port of it, that serves under a name. */
export interface Instance<M = Readonly<Record<string, unknown>>> {
  readonly id: string;
  /** Of its service. */
  readonly name: string;
  readonly address: string;
  readonly port: number;
  /** Of protocol, address and port. */
  readonly url: string;
  readonly zone?: string;
  readonly version?: string;
  /** How much of the load it takes, beside others. Of a pick: less while it starts slowly or has warnings. */
  readonly weight: number;
  readonly status: InstanceStatus;
  readonly meta: M;
}

/** An instance as it lies in a store. */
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
  /** Whether its checks have ever passed. Release 0.2.0 does not write this field. */
  readonly hasPassed?: boolean;
}

/** An instance, and what this process has seen of it. */
export interface Known {
  readonly instance: Instance;
  readonly slowStartMs: number;
  /** When it was first seen to pass; `-Infinity`: it did so before this process looked. */
  readonly passingSinceMs: number;
  /** Whether its checks have ever passed. */
  readonly hasPassed: boolean;
  /** Another number is another process that has taken the id. */
  readonly incarnation: number;
  readonly lease: number | undefined;
  /** When its lease was seen to end without a word from its owner. */
  readonly expiredAtMs?: number;
}

/** Where an instance is reached. */
export function urlOf({ protocol, address, port }: Pick<InstanceRecord, 'protocol' | 'address' | 'port'>): string {
  return `${protocol}://${address.includes(':') ? `[${address}]` : address}:${port}`;
}

/** An instance as others see it. */
export function instanceOf(name: string, record: InstanceRecord): Instance {
  const { id, address, port, zone, version, weight, status, meta } = record;
  return Object.freeze({
    ...{ id, name, address, port, url: urlOf(record) },
    ...(zone === undefined ? {} : { zone }),
    ...(version === undefined ? {} : { version }),
    ...{ weight, status, meta: Object.freeze(meta) as Readonly<Record<string, unknown>> },
  });
}
