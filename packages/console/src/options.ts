import type { IncomingMessage } from 'node:http';
import { invalid } from '@coterie/errors';
import { checkOptionNames, isPlainObject } from '@coterie/kv';
import type { ClientAccount } from '@coterie/peer';
import type { ConfigNamespaceOptions } from '@coterie/recipes';
import { parseUrl } from '@coterie/system';

/** A user that `authenticate` has identified, with the permissions of a `clients` account. */
export interface ConsoleUser extends Pick<ClientAccount, 'roles' | 'allow' | 'manage'> {
  /** Appears in the peer's log and in the audit log of configuration. */
  readonly name: string;
}

/** Options of {@link createConsole}. `R` is the type of the request that the framework passes to the handler. */
export interface ConsoleOptions<R = IncomingMessage> {
  /**
   * The path of the console, such as `/ops/console`. Other requests go to `next`. It is not needed under an Express
   * mount path, or if the handler receives only the console's requests.
   */
  prefix?: string | undefined;
  /** Identifies the user of each API request, and replaces the sign-in form. Return nothing to deny access. */
  authenticate?:
    | ((request: R) => ConsoleUser | undefined | null | false | PromiseLike<ConsoleUser | undefined | null | false>)
    | undefined;
  /** Gives every visitor full access without sign-in. Default: false. */
  open?: boolean | undefined;
  /** Refuses every change, whatever the user's roles. Default: false. */
  readOnly?: boolean | undefined;
  /** Allows sign-in without TLS beyond loopback, for example behind a proxy that terminates TLS. Default: false. */
  insecure?: boolean | undefined;
  /**
   * The host names at which the console is reached without TLS, or through a proxy. Other names are refused, which
   * prevents DNS rebinding. IP addresses and `localhost` are always accepted.
   */
  hosts?: readonly string[] | undefined;
  /** The schema, cipher and policy for changes to configuration: for all namespaces, or as a function of the name. */
  config?: ConfigNamespaceOptions | ((namespace: string) => ConfigNamespaceOptions | undefined) | undefined;
}

/** Validated options. */
export interface Settings {
  readonly prefix: string | undefined;
  readonly authenticate: ((request: unknown) => unknown) | undefined;
  readonly open: boolean;
  readonly readOnly: boolean;
  readonly insecure: boolean;
  /** Lowercase, without ports. */
  readonly hosts: ReadonlySet<string>;
  readonly configOf: (namespace: string) => ConfigNamespaceOptions | undefined;
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function settingsOf(given: unknown = {}): Settings {
  if (!isPlainObject(given)) throw invalid('options', 'must be an object');
  const { prefix, authenticate, open, readOnly, insecure, hosts = [], config } = given as ConsoleOptions<unknown>;
  checkOptionNames('', given, { prefix, authenticate, open, readOnly, insecure, hosts, config });
  for (const [name, flag] of Object.entries({ open, readOnly, insecure }))
    if (flag !== undefined && typeof flag !== 'boolean') throw invalid(name, 'must be true or false');
  if (prefix !== undefined && (typeof prefix !== 'string' || !/^(\/[^?#\s]*)?$/.test(prefix)))
    throw invalid('prefix', "must be a path such as '/console'");
  if (authenticate !== undefined && typeof authenticate !== 'function')
    throw invalid('authenticate', 'must be a function');
  if (authenticate !== undefined && open === true) throw invalid('open', 'cannot be combined with authenticate');
  if (config !== undefined && typeof config !== 'function' && !isPlainObject(config))
    throw invalid('config', 'must be the options of a namespace, or a function that returns them');
  return {
    // Browsers send other characters percent-encoded.
    prefix: prefix?.replace(/\/$/, '').replace(/[^!-~]+/g, encodeURIComponent),
    authenticate,
    open: open === true,
    readOnly: readOnly === true,
    insecure: insecure === true,
    hosts: hostsOf(hosts),
    configOf: typeof config === 'function' ? config : () => config,
  };
}

/** The host name of a `Host` header. Undefined if it is malformed. */
export function hostnameOf(host: unknown): string | undefined {
  if (typeof host !== 'string' || /[/\\?#@*\s]/.test(host)) return undefined;
  return parseUrl(`http://${host}`)?.hostname.replace(/\.$/, '');
}

function hostsOf(hosts: unknown): ReadonlySet<string> {
  const names = Array.isArray(hosts) ? hosts.map(hostnameOf) : [undefined];
  if (names.includes(undefined))
    throw invalid('hosts', 'must list host names such as ops.example.com, without a scheme, a path or a wildcard');
  return new Set(names as string[]);
}
