import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { parseUrl } from '@coterie/system';
import type { RecipeClock } from '../../kernel/system-clock.js';
import { within } from '../../kernel/waiting.js';

/** A host and port that a client tried to connect to. A failed DNS lookup has no port. */
interface Target {
  readonly address: string;
  readonly port?: number;
}

/** Codes of errors that occur before a connection exists, for errors that have no `syscall`. */
const connectCodes: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'EHOSTDOWN',
  'UND_ERR_CONNECT_TIMEOUT',
]);
/** Time limit for resolving an instance's host name. After it, the request counts as possibly sent. */
const lookupTimeoutMs = 1_000;

/**
 * Whether an error shows that the request never reached the instance, so that a retry cannot run it twice.
 *
 * A failed connection is not enough: `fetch` follows redirects, so the instance may have handled the request and
 * redirected to a server that is down. The error must name the address and port of the instance itself.
 */
export async function wasNotSent(error: unknown, instance: Required<Target>, clock: RecipeClock): Promise<boolean> {
  const { cause } = (error ?? {}) as { readonly cause?: unknown };
  const targets = [...targetsOf(error), ...targetsOf(cause)];
  if (targets.length === 0 || targets.some(({ port = instance.port }) => port !== instance.port)) return false;
  const host = canonical(instance.address);
  const others = targets.filter(({ address }) => canonical(address) !== host);
  if (others.length === 0) return true;
  // Node.js reports the IP address that it dialed, not the host name.
  if (isIP(instance.address) !== 0 || others.some(({ address }) => isIP(address) === 0)) return false;
  const resolved = await within(lookup(host, { all: true }), { timeoutMs: lookupTimeoutMs }, clock).catch(() => []);
  const own = new Set(resolved.map(({ address }) => canonical(address)));
  return others.every(({ address }) => own.has(canonical(address)));
}

/** The targets that an error failed to connect to; empty for any other error. */
function targetsOf(error: unknown): readonly Target[] {
  // Node.js tries every address of a host name and reports the failures together.
  const { errors } = (error ?? {}) as { readonly errors?: unknown };
  if (!Array.isArray(errors)) return targetsOfOne(error);
  const each = errors.map(targetsOfOne);
  return each.some(({ length }) => length === 0) ? [] : each.flat();
}

function targetsOfOne(error: unknown): readonly Target[] {
  const { code, syscall, address, port, hostname, message } = (error ?? {}) as Readonly<Record<string, unknown>>;
  // The code alone is ambiguous: a read on an established connection can also fail with EHOSTUNREACH.
  if (syscall === undefined ? !connectCodes.has(code) : syscall !== 'connect' && syscall !== 'getaddrinfo') return [];
  if (typeof address === 'string' && typeof port === 'number') return [{ address, port }];
  if (syscall === 'getaddrinfo' && typeof hostname === 'string') return [{ address: hostname }];
  return typeof message === 'string' ? targetsInMessage(message) : [];
}

/** The connect timeout of `fetch`, and clients that wrap a system error, name the target only in the message. */
function targetsInMessage(message: string): readonly Target[] {
  const unresolved = /\bgetaddrinfo E\w+ (\S+)/.exec(message)?.[1];
  if (unresolved !== undefined) return [{ address: unresolved }];
  const dialed = /\bconnect E\w+ (\S+)|\(attempted address(?:es)?: (.+?)(?:, timeout|\))/.exec(message);
  const list = (dialed?.[1] ?? dialed?.[2])?.split(', ') ?? [];
  return list.map((target) => {
    const colon = target.lastIndexOf(':');
    return { address: target.slice(0, colon), port: Number(target.slice(colon + 1)) };
  });
}

/** One spelling per host: lower case, punycode, compressed IPv6. */
function canonical(address: string): string {
  const url = `http://${isIP(address) === 6 ? `[${address}]` : address}`;
  return parseUrl(url)?.hostname ?? address;
}
