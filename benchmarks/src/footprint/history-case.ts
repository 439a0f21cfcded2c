import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { inFolder, type SuiteOptions } from '../suite.js';
import { mebibytes, type Figures } from './figures.js';
import type { HistoryMemory, HistoryOrder } from './history-member.js';

const member = fileURLToPath(new URL('./history-member.js', import.meta.url));

/** How much a member grows while its history is read. A new process reads, so that no garbage of the writes is left. */
export function historyMemory(options: SuiteOptions, valueBytes: number): Promise<Figures> {
  const { quick, signal } = options;
  const historyBytes = (quick ? 16 : 256) * 2 ** 20;
  return inFolder(options, async (dataDir) => {
    const run = async (step: HistoryOrder['do']): Promise<string> => {
      const order: HistoryOrder = { do: step, dataDir, historyBytes, valueBytes };
      const args = ['--expose-gc', member, JSON.stringify(order)];
      return (await promisify(execFile)(process.execPath, args, { signal })).stdout;
    };
    await run('write');
    // The first start replays the end of the log, which would raise the memory that growth is measured from.
    await run('read');
    const { before, peak, retained } = JSON.parse(await run('read')) as HistoryMemory;
    const [grown, kept] = [peak - before, retained].map((bytes) => mebibytes(bytes).toFixed(0));
    const note = `RSS grew by ${grown} MiB at its peak; ${kept} MiB remained after garbage collection`;
    return { case: `history, ${valueBytes}-byte values`, system: 'coterie', rssMiB: mebibytes(peak), note };
  });
}
