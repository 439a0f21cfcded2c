import { CoterieError } from '@coterie/errors';
import { createKv, type CallControl, type Kv, type KvEngine, type RangeRequest } from '@coterie/kv';
import { keyAlone, type KeyRange } from '@coterie/kv/commands';
import type { ClientRole } from '@coterie/peer';
import { GatewayUser, Rights, type GatewayEngine } from '@coterie/peer/gateway';
import { limits } from '../limits.js';
import type { ConsoleUser } from '../options.js';
import type { Pass } from './admission.js';

/** A user's permissions. Without `account`, the user has full access. */
export interface Identity {
  readonly name: string;
  readonly account?: Omit<ConsoleUser, 'name'> | undefined;
}

/** How one request uses the store. */
export interface Usage {
  readonly readOnly: boolean;
  /** Views read the local replica, so that they work without a quorum. Actions read linearizably. */
  readonly consistency: 'serializable' | 'linearizable';
  /** The deadline of the whole request. */
  readonly signal: AbortSignal;
  readonly charge: Pass['charge'];
}

/** The user of one request. Every read and write is authorized by the same rules as those of a `connect()` client. */
export class User {
  readonly name: string;
  readonly rights: Rights | undefined;
  /** The prefixes on which the user has a role. */
  readonly prefixes: readonly string[];
  readonly control: CallControl;
  /** Counts bytes that were not read through this object. */
  readonly charge: Pass['charge'];
  readonly #engine: GatewayEngine;
  readonly #writer: GatewayUser;
  readonly #usage: Usage;

  constructor(engine: GatewayEngine, { name, account }: Identity, usage: Usage) {
    this.name = name;
    this.rights = account && new Rights(name, account);
    this.prefixes = Object.keys(account?.roles ?? {}).sort();
    this.control = { signal: usage.signal };
    this.charge = usage.charge;
    this.#engine = engine;
    this.#writer = new GatewayUser(engine, this.rights);
    this.#usage = usage;
  }

  may(role: ClientRole, range: KeyRange): boolean {
    if (role !== 'read' && this.#usage.readOnly) return false;
    try {
      this.rights?.check([{ role, range }]);
      return true;
    } catch {
      return false;
    }
  }

  /** @throws CoterieError ERR_PERMISSION, and the errors of a read */
  async read(range: KeyRange, options: Partial<RangeRequest> = {}): ReturnType<KvEngine['range']> {
    this.rights?.check((options.keys?.map(keyAlone) ?? [range]).map((each) => ({ role: 'read', range: each })));
    const defaults = { range, limit: 0, reverse: false, keysOnly: false, countOnly: false };
    const request = { ...defaults, ...options, bytesMax: limits.readBytes, consistency: this.#usage.consistency };
    const { result } = await this.#engine.range(request, this.control);
    await this.charge(result.entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0));
    return result;
  }

  /** The store as this user sees it, for the recipes. @param scope a namespace, or '' */
  kv(scope = ''): Kv {
    const engine: KvEngine = {
      range: (request) => this.read(request.range, request),
      get: async ({ key, ...request }) => {
        const { revision, entries } = await this.read(keyAlone(key), request);
        return entries[0] === undefined ? { revision } : { revision, entry: entries[0] };
      },
      write: async (request) => (await this.#writer.write(request, this.control)).result,
      ...refused,
    };
    // Recipes name the member in their messages, such as who force-released a lock.
    const kv = createKv(engine, { member: `${this.name} in the console` });
    return scope === '' ? kv : kv.namespace(scope);
  }
}

/** Streams and leases would outlive the request. */
const refused = { iterate: refuse, watch: refuse, lease: refuse, leases: refuse };

function refuse(): never {
  throw new CoterieError('ERR_PERMISSION', { message: 'a console request can only read and write keys' });
}
