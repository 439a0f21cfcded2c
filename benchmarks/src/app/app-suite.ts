import { commitId } from '../commit-id.js';
import { measureDiskSync } from '../disk-sync.js';
import type { Suite, SuiteOptions } from '../suite.js';
import { redis, redisVersion } from '../systems/redis.js';
import { appTables, failuresOf } from './app-report.js';
import { appRow, type AppRow } from './app-row.js';
import { measureRound, type ShopRound } from './measure-round.js';
import { layouts, setups, type Layout, type Setup } from './setups.js';

/** A whole application on Redis and on Coterie. */
export const appSuite: Suite = {
  summary: 'an Express application with sessions, a rate limit, a cache, jobs and locks, on Redis and on Coterie',
  cases: layouts.map(({ name }) => name),
  systems: setups.map(({ name }) => name),
  async run(options) {
    const { systems, cases, repeat, seconds, print } = options;
    const named = setups.filter(({ name }) => systems?.has(name) ?? true);
    const missing = named.some(({ store }) => store === 'redis') ? redis.unavailable() : undefined;
    const skipped = missing === undefined ? [] : [`redis is skipped: ${missing}`];
    for (const note of skipped) print(note);
    const chosen = named.filter(({ store }) => store !== 'redis' || missing === undefined);
    if (chosen.length === 0) throw new Error('nothing to measure: none of these systems is available');
    const version = chosen.some(({ store }) => store === 'redis') ? redisVersion() : undefined;
    if (version !== undefined) print(`Redis ${version}`);
    const about = { commit: commitId(), redis: version, disk: measureDiskSync(options.folder, 500), skipped };
    const rows: AppRow[] = [];
    try {
      for (const layout of layouts.filter(({ name }) => cases?.has(name) ?? true)) {
        rows.push(...(await measureLayout(layout, chosen, options)));
      }
    } finally {
      for (const text of appTables(rows)) print(`${text}\n`);
    }
    return { ...about, method: 'turns', repeat, seconds, failures: failuresOf(rows), rows };
  },
};

async function measureLayout(layout: Layout, chosen: readonly Setup[], options: SuiteOptions): Promise<AppRow[]> {
  const rounds: ShopRound[] = [];
  while (rounds.length < options.repeat) {
    console.error(`measuring ${layout.name}, round ${rounds.length + 1} of ${options.repeat}`);
    rounds.push(await measureRound(chosen, layout, options));
  }
  return chosen.map(({ name }) => appRow(layout.name, name, rounds));
}
