import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { inFolder, type SuiteOptions } from '../suite.js';
import { table } from '../table.js';
import { mebibytes } from './figures.js';
import type { Usage } from './footprint-orders.js';
import { MemberCluster } from './member-cluster.js';

const load = { clients: 64, keys: 2_000, valueBytes: 256, perSecond: 100 };
const minutesDefault = { full: 60, quick: 2 };
/** Until then a process still grows into its work. */
const warmMinutes = 5;

/** What a member occupies after so many minutes. */
export interface Minute extends Usage {
  readonly minute: number;
  readonly files: number;
  readonly fileBytes: number;
}

const columns: readonly (readonly [string, (minute: Minute) => number])[] = [
  ['minute', ({ minute }) => minute],
  ['MiB', ({ rss }) => mebibytes(rss)],
  ['heap', ({ heapUsed }) => mebibytes(heapUsed)],
  ['external', ({ external }) => mebibytes(external)],
  ['descriptors', ({ descriptors }) => descriptors],
  ['threads', ({ threads }) => threads],
  ['files', ({ files }) => files],
  ['files’ MiB', ({ fileBytes }) => mebibytes(fileBytes)],
];

/** A cluster at steady work. Prints a line a minute: of every figure that of the member that has most. */
export async function hour(options: SuiteOptions): Promise<readonly Minute[]> {
  const { quick, signal, print } = options;
  const minutes = options.minutes ?? (quick ? minutesDefault.quick : minutesDefault.full);
  return inFolder(options, async (folder) => {
    const cluster = await MemberCluster.of(3, folder, signal);
    const told: Minute[] = [];
    try {
      await cluster.startAll();
      for (const name of cluster.names) {
        await cluster.order(name, { do: 'use' });
        await cluster.member(name).call({ type: 'load', load });
      }
      for (let minute = 1; minute <= minutes; minute++) {
        await sleep(60_000, undefined, { signal });
        const all = cluster.names.map(async (name): Promise<Minute> => {
          const usage = await cluster.order<Usage>(name, { do: 'usage' });
          return { minute, ...usage, ...filesIn(path.join(folder, name)) };
        });
        const most = mostOf(await Promise.all(all));
        told.push(most);
        print(`  ${columns.map(([title, show]) => `${title} ${show(most).toFixed(0)}`).join(', ')}`);
      }
    } finally {
      await cluster.close();
    }
    const compared = [told[Math.min(warmMinutes, told.length) - 1]!, told.at(-1)!];
    print(
      table([
        columns.map(([title]) => title),
        ...compared.map((one) => columns.map(([, show]) => show(one).toFixed(0))),
      ]),
    );
    return told;
  });
}

/** Of every figure the largest. */
export function mostOf(members: readonly Minute[]): Minute {
  const names = Object.keys(members[0]!) as (keyof Minute)[];
  const largest = names.map((name) => [name, Math.max(...members.map((member) => member[name]))] as const);
  return Object.fromEntries(largest) as unknown as Minute;
}

function filesIn(folder: string): { readonly files: number; readonly fileBytes: number } {
  let [files, fileBytes] = [0, 0];
  for (const name of fs.readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    // One that is removed meanwhile does not count.
    const found = fs.statSync(path.join(folder, name), { throwIfNoEntry: false });
    if (found?.isFile() !== true) continue;
    // The second name of a live table takes no space.
    if (name.includes('pinned-') && found.nlink > 1) continue;
    files++;
    fileBytes += found.size;
  }
  return { files, fileBytes };
}
