// A member that fills its store, or backs it up. Each runs in a new process, whose heap has no slack from the other.
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { openPeer } from 'coterie';
import { scheduleBackups } from 'coterie/backups';
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';

/** What one backup cost. Memory is anonymous memory, as in the other suites. */
export interface Figures {
  readonly seconds: number;
  readonly beforeMiB: number;
  readonly addedMiB: number;
  /** Includes LevelDB's mapped files, which are page cache. */
  readonly addedRssMiB: number;
  readonly stallMs: number;
}

const [dataDir = '', task, argument = ''] = process.argv.slice(2);
const peer = await openPeer({ name: 'a', dataDir, cluster: { id: 'bench', solo: true } });
await peer.ready();

async function fill(mebibytes: number): Promise<void> {
  const kv = peer.withEncoding({ value: 'bytes' });
  for (let batch = 0; batch < mebibytes; batch++) {
    const prefix = String(batch).padStart(5, '0');
    await Promise.all(Array.from({ length: 256 }, (_, at) => kv.put(`${prefix}/${at}`, randomBytes(4096))));
  }
}

const rssMiB = (): number => process.memoryUsage.rss() / 2 ** 20;

function anonymousMiB(): number {
  if (process.platform !== 'linux') return rssMiB();
  return Number(/RssAnon:\s+(\d+)/.exec(fs.readFileSync('/proc/self/status', 'utf8'))?.[1]) / 1024;
}

async function measure(to: string): Promise<Figures> {
  const encryptTo = [await identityToRecipient(await generateIdentity())];
  const backups = await scheduleBackups(peer, { to, encryptTo, schedule: '0 0 29 2 *' });
  await sleep(2_000);
  const [beforeMiB, beforeRssMiB] = [anonymousMiB(), rssMiB()];
  const [startedMs, delay] = [performance.now(), monitorEventLoopDelay({ resolution: 1 })];
  let [peakMiB, peakRssMiB] = [beforeMiB, beforeRssMiB];
  const sampler = setInterval(() => {
    peakMiB = Math.max(peakMiB, anonymousMiB());
    peakRssMiB = Math.max(peakRssMiB, rssMiB());
  }, 10);
  delay.enable();
  await backups.run();
  clearInterval(sampler);
  const seconds = (performance.now() - startedMs) / 1000;
  return {
    seconds,
    beforeMiB,
    addedMiB: peakMiB - beforeMiB,
    addedRssMiB: peakRssMiB - beforeRssMiB,
    stallMs: delay.max / 1e6,
  };
}

if (task === 'fill') await fill(Number(argument));
else if (task === 'settle') await sleep(15_000);
else console.log(JSON.stringify(await measure(argument)));
await peer.close();
