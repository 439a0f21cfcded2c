import { setTimeout as sleep } from 'node:timers/promises';
import { inFolder, type Suite } from '../suite.js';
import { table } from '../table.js';
import { ServedCluster } from './served-cluster.js';
import { inputs, tryInput } from './trial.js';

const required = { stallMs: 250, growthMiB: 200 };
/** The pause between a restart and the measurement, in ms. */
const settleMs = 1_000;

/** What each oversized, unfinished or slow input costs a member. */
export const hostileSuite: Suite = {
  summary: 'oversized, unfinished and slow requests: the longest stall and the memory growth of a leader',
  cases: inputs.map(({ name }) => name),
  systems: [],
  run: (options) =>
    inFolder(options, async (folder) => {
      const cluster = new ServedCluster(folder);
      const lines = [['input', 'account', 'stall ms', 'growth MiB', 'mapped MiB', 'result']];
      const measured: object[] = [];
      const failures: string[] = [];
      try {
        await cluster.start(1_000);
        cluster.lowerFollowersPriority();
        for (const input of inputs.filter(({ name }) => options.cases?.has(name) !== false)) {
          for (const account of input.accounts) {
            options.signal.throwIfAborted();
            await input.prepare?.(cluster);
            if (!options.quick || (await cluster.term().catch(() => undefined)) === undefined) {
              await cluster.restart();
              await sleep(settleMs);
            }
            await cluster.strain();
            const { faults, refusals } = await tryInput(cluster, input, account);
            const { stallMs, growthMiB, mappedMiB } = await cluster.strain();
            const over = stallMs >= required.stallMs || growthMiB >= required.growthMiB;
            const all = over ? [...faults, `over ${required.stallMs} ms or ${required.growthMiB} MiB`] : faults;
            failures.push(...all.map((fault) => `${input.name}, ${account ?? 'no account'}: ${fault}`));
            measured.push({ input: input.name, account, stallMs, growthMiB, mappedMiB, refusals });
            const result = all.length > 0 ? 'FAILED' : refusals.length > 0 ? 'refused' : 'ok';
            const figures = [stallMs, growthMiB, mappedMiB].map((figure) => figure.toFixed(0));
            lines.push([input.name, account ?? 'none', ...figures, result]);
          }
        }
      } finally {
        await cluster.close();
        options.print([table(lines), ...failures].join('\n'));
      }
      return { rows: [], inputs: measured, failures };
    }),
};
