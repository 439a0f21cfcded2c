import { createHmac, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { invalid } from '@coterie/errors';
import type { GatewayHost } from '@coterie/peer/gateway';
import { wallNow } from '@coterie/system';
import { normalizeSecret } from '@coterie/transport-ws/parts';
import { HttpError } from '../http/http-error.js';
import { limits } from '../limits.js';
import { AttemptLimiter } from './attempt-limiter.js';
import { browserUsesTls, hostOf } from './request-guards.js';

/** The account name that stands for the cluster secret, as in `connect()`. */
export const clusterAccount = '';

const sign = (claim: string, secret: string): string =>
  createHmac('sha256', secret).update(`coterie console session ${claim}`).digest('base64url');

const isSignedBy = (secret: string, claim: string, signature: string): boolean =>
  timingSafeEqual(Buffer.from(sign(claim, secret)), Buffer.from(signature));

/**
 * Exchanges secrets for session cookies. A cookie has the account's name and an expiry time, signed with the secret. It
 * is therefore valid on every member behind a load balancer, until that secret is removed.
 */
export class SignIn {
  readonly #secrets = new Map<string, readonly string[]>();
  readonly #attempts = new AttemptLimiter();
  readonly #signedOut = new Set<string>();
  /** Whether each recent token has a valid signature. */
  readonly #checked = new Map<string, boolean>();

  /** @throws CoterieError ERR_INVALID_ARGUMENT if no user could sign in */
  constructor({ accounts, secrets }: GatewayHost) {
    this.#secrets.set(clusterAccount, secrets.map(normalizeSecret));
    for (const [name, { secret = [] }] of Object.entries(accounts))
      this.#secrets.set(name, [secret].flat().map(normalizeSecret));
    if ([...this.#secrets.values()].flat().length > 0) return;
    const cause = 'the peer has no cluster.secret and no client with a secret, and authenticate is not set';
    throw invalid('open', `must be true to serve the console without sign-in: ${cause}`);
  }

  /** @returns the `Set-Cookie` header. @throws HttpError */
  begin(request: IncomingMessage, name: string, given: string): string {
    const claim = `${name}.${wallNow() + limits.sessionMs}`;
    const signature = sign(claim, normalizeSecret(given));
    if (this.#attempt(request, name, claim, signature))
      return cookie(request, `${claim}.${signature}`, limits.sessionMs);
    throw new HttpError(401, 'the account or the secret is wrong');
  }

  /** @returns the `Set-Cookie` header */
  end(request: IncomingMessage): string {
    const session = this.#sessionOf(request);
    if (session !== undefined) this.#signedOut.add(session.token);
    if (this.#signedOut.size > limits.signOuts) this.#signedOut.delete(this.#signedOut.values().next().value!);
    return cookie(request, '', 0);
  }

  /** The account that a request is signed in with. @throws HttpError 429 */
  accountOf(request: IncomingMessage): string | undefined {
    return this.#sessionOf(request)?.name;
  }

  #sessionOf(request: IncomingMessage): { readonly name: string; readonly token: string } | undefined {
    const pattern = new RegExp(`(?:^|; *)${cookieName(request)}=((([\\w.-]{0,128})\\.(\\d{1,17}))\\.([\\w-]{43}))`);
    // The first cookie has the longest path, so it is this console's.
    const [, token, claim = '', name = '', expiresMs, signature = ''] =
      pattern.exec(request.headers.cookie ?? '') ?? [];
    if (token === undefined || this.#signedOut.has(token) || Number(expiresMs) <= wallNow()) return undefined;
    const valid = this.#checked.get(token) ?? this.#attempt(request, name, claim, signature);
    // An outdated cookie is sent with every request, and must count as only one failure.
    if (!valid) this.#remember(token, false);
    return valid ? { name, token } : undefined;
  }

  /**
   * Verifies a signature within the limit of failures. The limit also applies to cookies, because a client can sign one
   * with a guessed secret.
   *
   * @throws HttpError 429
   */
  #attempt(request: IncomingMessage, name: string, claim: string, signature: string): boolean {
    const address = request.socket.remoteAddress ?? '';
    this.#attempts.check(address);
    const valid = this.#secrets.get(name)?.some((secret) => isSignedBy(secret, claim, signature)) === true;
    if (valid) this.#remember(`${claim}.${signature}`, true);
    else this.#attempts.fail(address);
    return valid;
  }

  #remember(token: string, valid: boolean): void {
    this.#checked.set(token, valid);
    if (this.#checked.size > limits.checkedSessions) this.#checked.delete(this.#checked.keys().next().value!);
  }
}

/** Browsers share cookies between ports, where other clusters' consoles may be. */
const cookieName = (request: IncomingMessage): string =>
  `coterie-console-${/:(\d{1,5})$/.exec(hostOf(request))?.[1] ?? 'default'}`;

/** Without `Path`, the cookie applies to the API's folder, wherever a proxy has put it. */
function cookie(request: IncomingMessage, token: string, lifeMs: number): string {
  const secure = browserUsesTls(request) ? '; Secure' : '';
  return `${cookieName(request)}=${token}; Max-Age=${lifeMs / 1000}; HttpOnly; SameSite=Strict${secure}`;
}
