import type { IncomingMessage, ServerResponse } from 'node:http';
import { CoterieError } from '@coterie/errors';
import type { Peer } from '@coterie/peer';
import { gatewayHostOf, type GatewayHost } from '@coterie/peer/gateway';
import { timeoutSignal } from '@coterie/system';
import { Admission, type Pass } from '../access/admission.js';
import { Gate } from '../access/gate.js';
import { checkSameOrigin, isConfidential } from '../access/request-guards.js';
import { User, type Identity } from '../access/user.js';
import { HttpError } from '../http/http-error.js';
import { readJson } from '../http/request-body.js';
import { afterSending, sendJson } from '../http/responses.js';
import { limits } from '../limits.js';
import type { Settings } from '../options.js';
import type { Session } from '../protocol.js';
import { BackupDownload } from './backup-download.js';
import { Input, Published, type ActionRoutes, type Call, type ReadRoutes } from './call.js';
import { clusterActions, clusterReads } from './cluster.js';
import { configActions, draftReads } from './config-changes.js';
import { configReads } from './config-reads.js';
import { coordinationActions, coordinationReads } from './coordination.js';
import { queueActions, queueReads } from './job-queues.js';
import { keyActions, keyReads } from './keys.js';
import { fieldText } from './listing.js';
import { Recorder } from './recorder.js';
import { RefusedReleases } from './refused-releases.js';
import { serviceActions, serviceReads } from './services.js';

type Route = (input: never, call: Call) => Promise<unknown>;

const allReads: ReadRoutes = {
  ...clusterReads,
  ...keyReads,
  ...coordinationReads,
  ...queueReads,
  ...serviceReads,
  ...configReads,
  ...draftReads,
};
const allActions: ActionRoutes = {
  ...clusterActions,
  ...keyActions,
  ...coordinationActions,
  ...queueActions,
  ...serviceActions,
  ...configActions,
};
const reads = new Map<string, Route>(Object.entries(allReads));
const actions = new Map<string, Route>(Object.entries(allActions));
/** The fields that name what an action has changed. */
const targetFields = new Set(['key', 'scope', 'namespace', 'service', 'queue', 'name']);

/** A request with its response. `original` is the request as the framework passed it. */
export interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly original: { readonly body?: unknown };
}

/** Serves `console-api/<name>`. Calls are POST requests, which keeps keys and values out of access logs. */
export class Api {
  readonly #peer: Peer;
  readonly #host: GatewayHost;
  readonly #settings: Settings;
  readonly #gate: Gate;
  readonly #recorder: Recorder;
  readonly #refusedReleases: RefusedReleases;
  readonly #backups = new BackupDownload();
  readonly #admission = new Admission();

  /** @throws CoterieError ERR_INVALID_ARGUMENT */
  constructor(peer: Peer, settings: Settings) {
    this.#peer = peer;
    this.#host = gatewayHostOf(peer);
    this.#settings = settings;
    this.#gate = new Gate(this.#host, settings);
    this.#recorder = new Recorder(peer);
    this.#refusedReleases = new RefusedReleases(this.#host.engine);
  }

  /** @throws HttpError, CoterieError */
  async serve(name: string, exchange: Exchange): Promise<void> {
    const { request, response, original } = exchange;
    const method = name === 'backup' ? 'GET' : 'POST';
    if (request.method !== method) throw new HttpError(405, `only ${method} is allowed`, { allow: method });
    checkSameOrigin(request, this.#settings, method === 'GET');
    if (name === 'sign-in' || name === 'sign-out') {
      const input = new Input<{ name: string; secret: string }>(
        await readJson(request, original.body, limits.signInBodyBytes),
      );
      const cookie =
        name === 'sign-in'
          ? this.#gate.signIn(request, input.text('name'), input.text('secret'))
          : this.#gate.signOut(request);
      response.appendHeader('set-cookie', cookie);
      sendJson(response, 200, {});
      return;
    }
    const identity = await this.#gate.identify(request, original);
    if (name === 'session') {
      sendJson(response, 200, this.#sessionOf(request, identity));
      return;
    }
    if (identity === undefined) throw new HttpError(401, 'you are not signed in');
    if (name === 'backup') {
      await this.#backups.send(response, this.#callOf(identity, false));
      this.#log(identity, name);
      return;
    }
    const pass = this.#admission.pass(identity.name);
    try {
      sendJson(response, 200, await this.#run(name, exchange, identity, pass));
    } finally {
      // A response stays in memory until its reader has taken it.
      afterSending(response, pass.end);
    }
  }

  async #run(name: string, { request, original }: Exchange, identity: Identity, pass: Pass): Promise<unknown> {
    const action = actions.get(name);
    const route = action ?? reads.get(name);
    if (route === undefined) throw new HttpError(404, 'the console has no such call: reload the page');
    if (action !== undefined && this.#settings.readOnly) throw new HttpError(403, 'the console is read-only');
    const bytesMax = name === 'put' ? limits.putBodyBytes : limits.bodyBytes;
    const input = new Input(await readJson(request, original.body, bytesMax, pass));
    pass.start();
    await pass.charge(0);
    const drains = name === 'drain-queue';
    const actionMs = drains ? limits.drainTimeoutMs : limits.actionTimeoutMs;
    const limitMs = action === undefined ? limits.readTimeoutMs : actionMs;
    // A drain holds one page of keys, and its commits pace it. As a large request, it would block the account's views.
    const call = this.#callOf(identity, action !== undefined, limitMs, drains ? undefined : pass.charge);
    const result = await route(input as never, call).catch((error: unknown) => {
      if (!(error instanceof CoterieError)) throw error;
      if (error.outcome === 'unknown') this.#log(identity, name, input.used, { outcome: error.outcome });
      if (error.code !== 'ERR_ABORTED') throw error;
      const { state } = this.#peer.status();
      const message = `the request exceeded the limit of ${limitMs} ms; this member's state is '${state}'`;
      throw new CoterieError('ERR_TIMEOUT', { message, ...(error.outcome && { outcome: error.outcome }) });
    });
    if (action === undefined) return result;
    const fields = result instanceof Published ? (result as Published).fields : {};
    this.#log(identity, name, input.used, fields);
    return fields;
  }

  #log({ name: user }: Identity, action: string, used?: ReadonlyMap<string, string>, result: object = {}): void {
    const fields: Record<string, unknown> = { event: 'console', user, action, ...result };
    for (const [name, text] of used ?? [])
      if (targetFields.has(name)) fields[name === 'name' ? 'target' : name] = fieldText(text);
    this.#host.logger.info(fields, 'console action');
  }

  #callOf(
    identity: Identity,
    acts: boolean,
    timeoutMs: number = limits.readTimeoutMs,
    charge: Pass['charge'] = () => Promise.resolve(),
  ): Call {
    const [peer, { engine }, settings] = [this.#peer, this.#host, this.#settings];
    const user = new User(engine, identity, {
      readOnly: settings.readOnly,
      charge,
      consistency: acts ? 'linearizable' : 'serializable',
      signal: timeoutSignal(timeoutMs),
    });
    return { peer, engine, settings, user, recorder: this.#recorder, refusedReleases: this.#refusedReleases };
  }

  #sessionOf(request: IncomingMessage, identity: Identity | undefined): Session {
    const session = { access: this.#gate.access, secure: isConfidential(request, this.#settings) };
    if (identity === undefined) return session;
    const { name, rights, prefixes } = this.#callOf(identity, false).user;
    const { readOnly } = this.#settings;
    const manages = !readOnly && rights?.manages !== false;
    // `reach` is undefined for full access and for an `allow` function.
    const writes = !readOnly && rights?.reach?.length !== 0;
    return { ...session, user: { name, readOnly, writes, manages, readsAll: rights?.sees('') !== false, prefixes } };
  }
}
