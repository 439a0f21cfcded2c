import { CoterieError, hasCode, invalid } from '@coterie/errors';
import { shown, type AnyKv, type Kv, type Lease } from '@coterie/kv';
import { parseUrl } from '@coterie/system';
import { isKv, type DiscoveryService } from '../options/discovery-options.js';
import type { DiscoverySource, Listing } from './source.js';

/** A registration expires this long after its peer last renewed it. */
const registrationTtlMs = 10_000;
/** The most registrations that are read. It is several times the size of the largest cluster. */
const registrationsMax = 256;

type OpenedKv = AnyKv & { close?(): Promise<void>; unref?(): unknown };

/**
 * Finds peers in another store. Its keys are under `coterie/discovery/<token>/`:
 *
 * - `members/<name>` holds a peer's URL under a lease. The order of creation decides which peers become founders.
 * - `uid` holds the cluster's uid. It is written once and never expires.
 */
export class ServiceSource implements DiscoverySource {
  readonly option = 'cluster.discovery';
  readonly name: string;
  readonly adviceIfUnlisted = 'check that no other process registers under the same name';
  readonly #given: DiscoveryService['kv'];
  readonly #prefix: string;
  /** The store that was opened through a function. */
  #opened: Promise<OpenedKv> | undefined;
  #lease: Lease | undefined;

  constructor(kv: DiscoveryService['kv'], token: string) {
    this.name = token;
    this.#prefix = `coterie/discovery/${token}/`;
    this.#given = kv;
  }

  async list(self: { readonly name: string; readonly url: string }, signal: AbortSignal): Promise<Listing> {
    const own = `${this.#prefix}members/${self.name}`;
    const kv = await this.#kv();
    const lease = await this.#renewedLease(kv, signal);
    let { registrations, uid } = await readToken(kv, this.#prefix, signal);
    if (!registrations.some((entry) => entry.key === own && entry.lease === lease.id)) {
      // Overwriting keeps the key's creation revision, so a peer that restarts keeps its position.
      await kv.put(own, self.url, { lease, signal }).catch((error: unknown) => {
        this.#forgetIfExpired(error);
        throw error;
      });
      ({ registrations, uid } = await readToken(kv, this.#prefix, signal));
    }
    return {
      urls: registrations.map(({ value }) => value).filter((url) => parseUrl(url)),
      rank: registrations.find(({ key }) => key === own)?.createRevision ?? Number.MAX_SAFE_INTEGER,
      ...(uid === undefined ? {} : { uid }),
    };
  }

  async record(uid: number, signal: AbortSignal): Promise<number> {
    const key = `${this.#prefix}uid`;
    const result = await (await this.#kv()).put(key, String(uid), { ifRevision: 0, signal });
    return result.ok ? uid : parseUid(key, result.current?.value ?? '');
  }

  async close(signal: AbortSignal): Promise<void> {
    // A registration that cannot be removed expires.
    await this.#lease?.revoke({ signal }).catch(() => undefined);
    await (await this.#opened)?.close?.();
  }

  async #kv(): Promise<Kv> {
    const given = this.#given;
    try {
      const kv = typeof given === 'function' ? await (this.#opened ??= open(given)) : given;
      return kv.withEncoding({ key: 'utf8', value: 'utf8' });
    } catch (error) {
      this.#opened = undefined;
      throw error;
    }
  }

  /** Renewals follow the peer's lookups, so a peer that has stopped cannot stay registered. */
  async #renewedLease(kv: Kv, signal: AbortSignal): Promise<Lease> {
    const lease = this.#lease;
    if (lease?.held === true && lease.remainingMs() < registrationTtlMs * 0.8)
      await lease.renew({ signal }).catch((error: unknown) => this.#forgetIfExpired(error));
    if (this.#lease?.held !== true)
      this.#lease = await kv.lease({ ttlMs: registrationTtlMs, keepAlive: false, signal });
    return this.#lease;
  }

  #forgetIfExpired(error: unknown): void {
    if (!hasCode(error, 'ERR_LEASE_NOT_FOUND')) throw error;
    this.#lease = undefined;
  }
}

/** The peer decides whether the process stays alive. */
async function open(opener: () => Promise<OpenedKv>): Promise<OpenedKv> {
  const kv = await opener();
  if (!isKv(kv)) throw invalid('cluster.discovery.kv', `must return a Kv, such as connect() does, not ${shown(kv)}`);
  kv.unref?.();
  return kv;
}

interface Registration {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly lease?: number | undefined;
}

/** Reads the registrations before the uid, so that a cluster is never missed because its members have just expired. */
async function readToken(
  kv: Kv,
  prefix: string,
  signal: AbortSignal,
): Promise<{ readonly registrations: readonly Registration[]; readonly uid: number | undefined }> {
  const { entries } = await kv.range({ prefix: `${prefix}members/` }, { limit: registrationsMax, signal });
  const recorded = await kv.get(`${prefix}uid`, { signal });
  return { registrations: entries, uid: recorded === undefined ? undefined : parseUid(recorded.key, recorded.value) };
}

function parseUid(key: string, text: string): number {
  if (/^[1-9]\d{0,14}$/.test(text.trim())) return Number(text);
  throw new CoterieError('ERR_INVALID_ARGUMENT', {
    message: `the key ${key} does not hold a cluster uid: delete it, or use another token`,
    argument: 'cluster.discovery.token',
  });
}
