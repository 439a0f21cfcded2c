import type { Suite, SuiteOptions } from '../suite.js';
import { etcd } from '../systems/etcd.js';
import { printFigures, type Figures } from './figures.js';
import { historyMemory } from './history-case.js';
import { hour, type Minute } from './hour-case.js';
import { bareNode, memoryCases } from './memory-cases.js';
import { startCoterie, startEtcd } from './memory-systems.js';
import { outage } from './outage-case.js';
import { catchUp, catchUpOfEtcd, lagging } from './return-cases.js';

/** What a member takes of a machine, and how long it takes to come back. */
export const footprintSuite: Suite = {
  summary: 'memory of a member, and how long members take that come back; the case hour only where it is named',
  cases: ['idle', 'busy', 'lagging', 'catch-up', 'all', 'history', 'hour'],
  systems: ['coterie', 'etcd3'],
  async run(options: SuiteOptions) {
    const { print } = options;
    const figures: Figures[] = [];
    const minutes: Minute[] = [];
    const add = (one: Figures): void => {
      figures.push(one);
      print(`  ${one.case}, ${one.system}`);
    };
    try {
      await measure(options, add);
      if (options.cases?.has('hour') === true) minutes.push(...(await hour(options)));
    } finally {
      if (figures.length > 0) print(printFigures(figures));
    }
    return { rows: [], footprint: figures, minutes };
  },
};

async function measure(options: SuiteOptions, add: (figures: Figures) => void): Promise<void> {
  const wanted = (name: string): boolean => options.cases?.has(name) ?? true;
  const measured = (system: string): boolean => options.systems?.has(system) ?? true;
  if (wanted('idle')) add(await bareNode(options));
  const memory = wanted('idle') || wanted('busy');
  const missing = measured('etcd3') && (memory || wanted('catch-up')) ? etcd.unavailable() : undefined;
  if (missing !== undefined) options.print(`no etcd3 rows: ${missing}`);
  const besideEtcd = measured('etcd3') && missing === undefined;
  if (memory && measured('coterie')) await memoryCases('coterie', startCoterie, options, add);
  if (memory && besideEtcd) await memoryCases('etcd3', startEtcd, options, add);
  if (wanted('lagging') && measured('coterie')) add(await lagging(options));
  if (wanted('catch-up') && measured('coterie')) await catchUp(options, add);
  if (wanted('catch-up') && besideEtcd) await catchUpOfEtcd(options, add);
  if (wanted('all') && measured('coterie')) add(await outage(options));
  if (wanted('history') && measured('coterie')) for (const bytes of [256, 16]) add(await historyMemory(options, bytes));
}
