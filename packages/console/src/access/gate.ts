import type { IncomingMessage } from 'node:http';
import { describeThrown, invalid } from '@coterie/errors';
import { checkRoles, type GatewayHost } from '@coterie/peer/gateway';
import { HttpError } from '../http/http-error.js';
import type { ConsoleUser, Settings } from '../options.js';
import type { Session } from '../protocol.js';
import { isConfidential } from './request-guards.js';
import { clusterAccount, SignIn } from './sign-in.js';
import type { Identity } from './user.js';

/** Identifies the user of a request, in the one way that the options select. */
export class Gate {
  readonly access: Session['access'];
  readonly #host: GatewayHost;
  readonly #settings: Settings;
  readonly #signIn: SignIn | undefined;

  /** @throws CoterieError ERR_INVALID_ARGUMENT if no user could get access */
  constructor(host: GatewayHost, settings: Settings) {
    this.access = settings.open ? 'open' : settings.authenticate === undefined ? 'sign-in' : 'hook';
    this.#host = host;
    this.#settings = settings;
    this.#signIn = this.access === 'sign-in' ? new SignIn(host) : undefined;
  }

  /** @param original the request as the framework passed it */
  async identify(request: IncomingMessage, original: unknown): Promise<Identity | undefined> {
    if (this.access === 'open') return { name: 'anonymous' };
    if (this.#signIn === undefined) return this.#askHook(original);
    const name = this.#signIn.accountOf(request);
    if (name === undefined) return undefined;
    return name === clusterAccount ? { name: 'cluster secret' } : { name, account: this.#host.accounts[name] ?? {} };
  }

  /** @returns the `Set-Cookie` header. @throws HttpError */
  signIn(request: IncomingMessage, name: string, secret: string): string {
    if (!isConfidential(request, this.#settings))
      throw new HttpError(403, 'sign-in needs TLS beyond loopback: use https://, or set insecure (--insecure)');
    try {
      return this.#sessions().begin(request, name, secret);
    } catch (error) {
      // The name is not logged, because users paste secrets into the wrong field.
      if (error instanceof HttpError && error.status === 401)
        this.#host.logger.warn({ remote: request.socket.remoteAddress }, 'a console sign-in failed');
      throw error;
    }
  }

  /** @returns the `Set-Cookie` header */
  signOut(request: IncomingMessage): string {
    return this.#sessions().end(request);
  }

  #sessions(): SignIn {
    if (this.#signIn === undefined) throw new HttpError(404, 'this console has no sign-in');
    return this.#signIn;
  }

  async #askHook(request: unknown): Promise<Identity | undefined> {
    let answer: unknown;
    try {
      answer = await this.#settings.authenticate?.(request);
    } catch (cause) {
      // The application's message is for its log, not for an unauthenticated visitor.
      throw new Error(`authenticate threw ${describeThrown(cause)}`, { cause });
    }
    if (!answer) return undefined;
    const { name, roles, allow, manage } = answer as Partial<ConsoleUser>;
    if (typeof name !== 'string' || name === '')
      throw invalid('authenticate', "must return a user such as { name: 'ann', roles: { '': 'read' } }, or nothing");
    const account = { roles, allow, manage };
    checkRoles('authenticate()', account);
    return { name, account };
  }
}
