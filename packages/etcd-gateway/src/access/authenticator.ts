import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { invalid } from '@coterie/errors';
import { GatewayUser as User, Rights, type GatewayHost } from '@coterie/peer/gateway';
import { wallNow } from '@coterie/system';
import { isLoopback, normalizeSecret } from '@coterie/transport-ws/parts';
import type { Settings } from '../options.js';
import { etcdError, gatewayError } from '../wire/status.js';

interface Account {
  readonly user: User;
  readonly secrets: readonly string[];
}

/** How many verified tokens are remembered. Checking a signature on every call is slow. */
const verifiedMax = 1_000;

/**
 * Identifies callers by token or client certificate.
 *
 * A client authenticates with one member and sends its token to all of them. A token is therefore not stored: it is
 * the account's name and an expiry time, signed with the secret. Removing that secret invalidates it.
 */
export class Authenticator {
  /** Whether calls need credentials. */
  readonly enabled: boolean;
  readonly #accounts = new Map<string, Account>();
  readonly #unrestricted: User;
  readonly #acceptsPasswords: boolean;
  readonly #tokenTtlMs: number;
  readonly #verified = new Map<string, { readonly user: User; readonly expiresMs: number }>();
  readonly #certified = new WeakMap<PeerCertificate, User | undefined>();

  /** @throws CoterieError ERR_INVALID_ARGUMENT if no client could use the gateway */
  constructor({ engine, accounts, requestTimeoutMs }: GatewayHost, { open, insecure, host, tls, limits }: Settings) {
    for (const [name, account] of Object.entries(accounts)) {
      const secrets = [account.secret ?? []].flat().map(normalizeSecret);
      const user = new User(engine, new Rights(name, account), {}, requestTimeoutMs);
      this.#accounts.set(name, { user, secrets });
    }
    this.#unrestricted = new User(engine);
    this.enabled = !open;
    this.#acceptsPasswords = tls !== undefined || insecure || isLoopback(host);
    this.#tokenTtlMs = limits.tokenTtlMs;
    if (open) return;
    if (this.#accounts.size === 0 && (tls?.ca ?? tls?.caFile) === undefined)
      throw invalid(
        'open',
        'must be true to serve without authentication: the peer has no clients, and tls.ca is not set',
      );
    if (!this.#acceptsPasswords)
      throw invalid('tls', `is required for passwords on ${host}, which is not loopback: set tls, or insecure: true`);
  }

  /** Exchanges a password for a token. @throws StatusError */
  login(name: string, password: string): string {
    // Clients go on without a token after this error.
    if (this.#accounts.size === 0) throw etcdError('authNotEnabled');
    if (!this.#acceptsPasswords) throw gatewayError('FailedPrecondition', 'passwords need TLS beyond loopback');
    const given = normalizeSecret(password);
    const secret = this.#accounts.get(name)?.secrets.find((each) => isSame(each, given));
    if (secret === undefined) throw etcdError('authFailed');
    const claim = `${name}.${wallNow() + this.#tokenTtlMs}`;
    return `${claim}.${sign(claim, secret)}`;
  }

  /** @param certificate a verified client certificate. @throws StatusError */
  identify(token: string | undefined, certificate: PeerCertificate | undefined): User {
    if (this.#accounts.size === 0) {
      if (!this.enabled || certificate !== undefined) return this.#unrestricted;
    } else if (token !== undefined && token !== '') return this.#ofToken(token.replace(/^Bearer /i, ''));
    const user = (certificate && this.#ofCertificate(certificate)) ?? (this.enabled ? undefined : this.#unrestricted);
    if (user === undefined) throw etcdError(certificate === undefined ? 'userEmpty' : 'permissionDenied');
    return user;
  }

  #ofToken(token: string): User {
    const known = this.#verified.get(token);
    if (known !== undefined && known.expiresMs > wallNow()) return known.user;
    const [, claim = '', name = '', expiresMs, signature = ''] =
      /^((.{1,128})\.(\d{1,17}))\.([\w-]{43})$/.exec(token) ?? [];
    const account = this.#accounts.get(name);
    const signed = account?.secrets.some((each) =>
      timingSafeEqual(Buffer.from(sign(claim, each)), Buffer.from(signature)),
    );
    if (account === undefined || signed !== true || Number(expiresMs) <= wallNow()) throw etcdError('invalidToken');
    if (this.#verified.size >= verifiedMax) this.#verified.clear();
    this.#verified.set(token, { user: account.user, expiresMs: Number(expiresMs) });
    return account.user;
  }

  /** etcd takes the user's name from the CN, and `connect()` from the SAN. Both work. */
  #ofCertificate(certificate: PeerCertificate): User | undefined {
    if (!this.#certified.has(certificate)) {
      const names = [...this.#accounts.keys()];
      const name =
        names.find((each) => each === certificate.subject?.CN) ??
        names.find((each) => checkServerIdentity(each, certificate) === undefined);
      this.#certified.set(certificate, name === undefined ? undefined : this.#accounts.get(name)?.user);
    }
    return this.#certified.get(certificate);
  }
}

function sign(claim: string, secret: string): string {
  return createHmac('sha256', secret).update(`coterie etcd token ${claim}`).digest('base64url');
}

/** Compares in constant time. */
function isSame(a: string, b: string): boolean {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest();
  return timingSafeEqual(digest(a), digest(b));
}
