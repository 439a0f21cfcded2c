import { guardedLogger, loggerFor, type AnyKv, type CallOptions, type Kv, type Logger } from '@coterie/kv';
import { callOptions, checkFlag, checkFunction, endlessOptions, optionsOf } from '../kernel/arguments.js';
import { loggerOf } from '../kernel/background.js';
import { Deadline } from '../kernel/call.js';
import { checkInteger } from '../kernel/numbers.js';
import { sessionsOf, type SessionOptions } from '../kernel/sessions.js';
import { wallTime, type RecipeClock } from '../kernel/system-clock.js';
import { systemRandomBytes } from '../kernel/system-random.js';
import { placeIn } from '../kernel/unfenced.js';
import type { AuditOptions } from './audit.js';
import { configLimits } from './limits.js';
import { Namespace, type ConfigNamespace } from './namespace.js';
import type { Authorize } from './policy.js';
import type { ConfigItems } from './release.js';
import { checkSchema, type StandardSchema } from './schema.js';
import { checkCipher, Secrets, type ConfigCipher } from './secrets.js';
import type { AuditEntry } from './storage/audit-entry.js';
import { configArea, keysOf, namespaceOf } from './storage/keys.js';
import { checkName } from './values.js';

/** Options that `createConfig()` sets for all namespaces, and that `namespace()` can override. */
export interface ConfigPolicyOptions {
  /** Decides on every change made through this handle. */
  authorize?: Authorize | undefined;
  /** Requires that a draft is published by someone other than its last editor. Default false. */
  twoPerson?: boolean | undefined;
  /** The keys for secrets. Without it, secrets are carried from release to release but cannot be read or set. */
  cipher?: ConfigCipher | undefined;
  /**
   * How many main releases to keep, and how many gray releases. The next change stores it in the namespace, so writers
   * without the option follow it. Default 100.
   */
  keep?: number | undefined;
}

/** Options of `createConfig()`. `ttlMs` is how long a crashed instance stays in `instances()`. */
export interface ConfigOptions extends SessionOptions, ConfigPolicyOptions {
  /** The source of nonces and retry jitter, for simulations. It must never repeat. Default: `crypto.randomBytes`. */
  randomBytes?: ((length: number) => Uint8Array) | undefined;
}

/** Options of `namespace()`. */
export interface ConfigNamespaceOptions<C = ConfigItems> extends ConfigPolicyOptions {
  /** Validates every release before it is published and before a client uses it. Clients get its output. */
  schema?: StandardSchema<C> | undefined;
}

/** The configuration in a store. */
export interface ConfigCentre {
  /** A handle on a namespace, which exists from its first change on. @throws CoterieError ERR_INVALID_ARGUMENT */
  namespace<C extends object = ConfigItems>(name: string, opts?: ConfigNamespaceOptions<C>): ConfigNamespace<C>;
  /** The names of all namespaces, sorted. */
  namespaces(opts?: CallOptions): Promise<string[]>;
  /** The audit log of one namespace. */
  audit(opts: AuditOptions & { namespace: string }): AsyncIterableIterator<AuditEntry>;
}

const policyOptions = ['authorize', 'twoPerson', 'cipher', 'keep'] as const;

const optionIds = new WeakMap<object, number>();
let optionCount = 0;

/** A number for the identity of an option's value; 0 for none. */
function idOf(option: object | undefined): number {
  if (option !== undefined && !optionIds.has(option)) optionIds.set(option, ++optionCount);
  return option === undefined ? 0 : optionIds.get(option)!;
}

function checkPolicy({ authorize, twoPerson, cipher, keep }: ConfigPolicyOptions): void {
  if (authorize !== undefined) checkFunction(authorize, 'authorize');
  checkFlag(twoPerson, 'twoPerson');
  if (cipher !== undefined) checkCipher(cipher);
  if (keep !== undefined) checkInteger('keep', keep, 1, configLimits.keep);
}

/** Reads one key of each namespace and skips the rest, because audit logs can be long. */
async function listNamespaces(kv: Kv, clock: RecipeClock, opts: CallOptions | undefined): Promise<string[]> {
  const deadline = new Deadline(callOptions(opts), clock);
  const names: string[] = [];
  for (let gte = configArea; ;) {
    const { entries } = await kv.range({ prefix: configArea, gte }, { ...deadline.rest(), limit: 1, keysOnly: true });
    if (entries[0] === undefined) return names.sort();
    const name = namespaceOf(entries[0].key);
    if (name !== undefined) names.push(name);
    // '0' is the character after the '/' that ends the prefix of a namespace.
    gte = name === undefined ? `${entries[0].key}\0` : `${keysOf(name).prefix.slice(0, -1)}0`;
  }
}

/**
 * Live configuration in a store: immutable releases, clients that follow them, gray rollouts and an audit log. The keys
 * are under `~config/`. Nothing is read or written until a method is called.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 * @example
 * ```ts
 * import { createConfig, type Kv } from 'coterie';
 *
 * export async function raiseTimeout(kv: Kv): Promise<number> {
 *   const namespace = createConfig(kv).namespace<{ timeoutMs: number }>('pay/prod');
 *   const draft = await namespace.draft();
 *   await draft.set('timeoutMs', 3000).publish({ author: 'ann' });
 *   await using config = await namespace.client();
 *   return config.get('timeoutMs', 1000);
 * }
 * ```
 */
export function createConfig(kv: AnyKv, opts?: ConfigOptions): ConfigCentre {
  const checked = optionsOf(opts, ['ttlMs', 'logger', 'clock', 'randomBytes', ...policyOptions]);
  const { ttlMs, logger, clock: ownClock, randomBytes = systemRandomBytes, ...defaults } = checked;
  const sessions = sessionsOf(kv, { ttlMs, logger, clock: ownClock });
  checkFunction(randomBytes, 'randomBytes');
  checkPolicy(defaults);
  const clock = ownClock ?? sessions.clock;
  const ownLogger = logger === false ? loggerFor(false) : logger;
  const view: Kv = kv.withEncoding({ key: 'utf8', value: 'utf8' });
  const shared = {
    kv: view,
    sessions,
    clock,
    randomBytes,
    wallNow: () => Math.floor(wallTime(clock)),
    logger: guardedLogger(loggerOf(kv, logger)),
  };

  function namespace<C extends object>(name: string, own?: ConfigNamespaceOptions<C>): ConfigNamespace<C> {
    checkName('name', name);
    const given = optionsOf(own, ['schema', ...policyOptions]);
    checkPolicy(given);
    const { schema, authorize = defaults.authorize, cipher = defaults.cipher, keep = defaults.keep } = given;
    if (schema !== undefined) checkSchema(schema);
    const policy = { authorize, twoPerson: given.twoPerson ?? defaults.twoPerson ?? false };
    const secrets = new Secrets(name, cipher, randomBytes);
    const readerId = JSON.stringify([placeIn(kv).namespace, name, ...[schema, cipher, ownLogger, clock].map(idOf)]);
    return new Namespace<C>({ ...shared, name, readerId, keys: keysOf(name), schema, secrets, policy, keep });
  }

  const centre: ConfigCentre = {
    namespace,
    namespaces: (call) => listNamespaces(view, clock, call),
    async *audit(query) {
      const { namespace: name, ...rest } = endlessOptions(query, ['namespace', 'since', 'limit', 'reverse']);
      checkName('namespace', name);
      yield* namespace(name).audit(rest);
    },
  };
  loggers.set(centre, shared.logger);
  return centre;
}

/** The default logger of the HTTP handlers of a centre. */
export const loggers = new WeakMap<ConfigCentre, Logger>();
