import { prefixRange, type RawEntry } from '@coterie/kv/commands';
import type { GatewayEngine } from '@coterie/peer/gateway';
import type { ConfigInstance } from '@coterie/recipes';
import { configKeysOf, unescaped } from '@coterie/recipes/layout';
import { monotonicNow } from '@coterie/system';
import { limits } from '../limits.js';
import { utf8Of } from './bytes-as-text.js';
import { fieldText, recordOf } from './listing.js';

/** The instances of one namespace that cannot use the release that they should have. */
export interface Refused {
  readonly namespace: string;
  /** The prefix of their reports. */
  readonly prefix: string;
  readonly instances: number;
  /** What the first of them reports. */
  readonly problem: string;
  readonly isGray: boolean;
}

/** The prefix of the reports of all namespaces. */
const reportArea = configKeysOf('').instances.slice(0, -'/'.length);
const readEntries = 500;
const problemField = Buffer.from('"problem"');

/** Searches the reports of configuration clients. All pages share one search, which runs only while one is open. */
export class RefusedReleases {
  readonly #engine: Pick<GatewayEngine, 'range'>;
  readonly #now: () => number;
  #found: readonly Refused[] = [];
  #searchedAtMs = -Infinity;
  #searching: Promise<void> = Promise.resolve();

  constructor(engine: Pick<GatewayEngine, 'range'>, now: () => number = monotonicNow) {
    this.#engine = engine;
    this.#now = now;
  }

  /** The result is not limited to a user's roles. Only a page that has just opened waits for it. Never rejects. */
  async list(): Promise<readonly Refused[]> {
    const ageMs = this.#now() - this.#searchedAtMs;
    if (ageMs >= limits.refusalSearchMs) {
      this.#searchedAtMs = this.#now();
      // A member that cannot read has a problem of its own, which the view shows.
      const searching = this.#search().catch(() => undefined);
      if (ageMs > 2 * limits.refusalSearchMs) this.#searching = searching;
    }
    await this.#searching;
    return this.#found;
  }

  async #search(): Promise<void> {
    const found = new Map<string, Refused>();
    const page = { limit: readEntries, bytesMax: limits.readBytes, reverse: false, keysOnly: false, countOnly: false };
    let range = prefixRange(reportArea);
    let records = 0;
    let bytes = 0;
    while (records < limits.scanRecords && bytes < limits.scanBytes) {
      const request = { ...page, range, consistency: 'serializable' } as const;
      const { entries, more } = (await this.#engine.range(request, { timeoutMs: limits.refusalReadMs })).result;
      for (const entry of entries) {
        bytes += entry.value.length;
        count(entry, found);
      }
      if (!more) break;
      records += entries.length;
      range = { ...range, start: `${entries.at(-1)!.key}\0` };
    }
    this.#found = [...found.values()];
  }
}

function count(entry: RawEntry, found: Map<string, Refused>): void {
  const { key, value } = entry;
  // Most reports have no problem, and need no parsing.
  if (!Buffer.from(value.buffer, value.byteOffset, value.length).includes(problemField)) return;
  const { problem, gray } = recordOf<ConfigInstance>(entry)?.value ?? {};
  const slash = key.indexOf('/', reportArea.length);
  if (typeof problem !== 'string' || slash === -1) return;
  const prefix = key.slice(0, slash + 1);
  const first = found.get(prefix) ?? {
    namespace: unescaped(utf8Of(key.slice(reportArea.length, slash))),
    prefix,
    instances: 0,
    problem: fieldText(problem),
    isGray: gray !== undefined,
  };
  found.set(prefix, { ...first, instances: first.instances + 1 });
}
