import { marginText, verdictOf, type Round, type Verdict } from '../method/stability.js';
import { whole } from '../report/tables.js';
import type { MicroRow } from '../suite.js';
import { table } from '../table.js';
import { broadcastCases, callCases, messageCases } from './cases.js';

/** One case on one system. */
export interface ChannelRow extends MicroRow, Verdict {
  /** Set for Redis if its figure is that with automatic pipelining. */
  readonly pipelined?: true;
}

const pipelinedName = 'redis-pipelined';

/** A row per system. Of Redis's two settings, the faster one becomes `redis`, and the other is dropped. */
export function rowsOf(name: string, rounds: readonly Round[]): ChannelRow[] {
  const measured = [...rounds[0]!.keys()];
  const rateOf = (system: string): number => (measured.includes(system) ? verdictOf(rounds, system).opsPerSec : 0);
  const pipelined = rateOf(pipelinedName) > rateOf('redis');
  const best = rounds.map((round) => {
    const chosen = new Map(round);
    if (pipelined) chosen.set('redis', round.get(pipelinedName)!);
    chosen.delete(pipelinedName);
    return chosen;
  });
  return [...best[0]!.keys()].map((system) => {
    const verdict = verdictOf(best, system);
    const setting = pipelined && system === 'redis' ? { pipelined } : {};
    return { case: name, system, ...verdict, usPerOp: 1e6 / verdict.opsPerSec, ...setting };
  });
}

function cellOf({ opsPerSec, ratios, pipelined }: ChannelRow): string {
  const ratio = ratios?.[0];
  if (ratio !== undefined) return `${whole(opsPerSec)} (${ratio.value.toFixed(2)}${marginText(ratio)})`;
  return whole(opsPerSec) + (pipelined ? ' pipelined' : '');
}

/** Systems as rows and cases as columns. Each system must have each case. */
export function channelTable(title: string, rows: readonly ChannelRow[]): string {
  const cases = new Set(rows.map((row) => row.case));
  const systems = new Set(rows.map((row) => row.system));
  const lines = [...systems].map((system) => [system, ...rows.filter((row) => row.system === system).map(cellOf)]);
  return table([[title, ...cases], ...lines]);
}

/** A line for each ratio to Redis that is below its requirement. */
export function missedRequirements(rows: readonly ChannelRow[]): string[] {
  return rows.flatMap(({ case: name, system, ratios }) => {
    const required = (messageCases[name] ?? broadcastCases[name] ?? callCases[name])!.required[system] ?? 0;
    const ratio = ratios?.[0]?.value ?? Infinity;
    return ratio < required ? [`${name}, ${system}: ${ratio.toFixed(2)} times Redis, but ${required} is required`] : [];
  });
}
