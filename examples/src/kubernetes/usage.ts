import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

/** Linux reports CPU time in hundredths of a second. */
const msPerTick = 10;

/** Measures a process for `ms`, and describes its CPU use and its TCP traffic. */
export async function usageOf(pid: number, ms: number): Promise<string> {
  const [cpuBefore, before, begunMs] = [cpuMs(pid), traffic(pid), performance.now()];
  await sleep(ms);
  const [cpu, after, tookMs] = [cpuMs(pid) - cpuBefore, traffic(pid), performance.now() - begunMs];
  const rate = (way: 'sent' | 'received'): string => `${((after[way] - before[way]) / tookMs).toFixed(0)} kB/s ${way}`;
  const share = ((100 * cpu) / tookMs).toFixed(1);
  return `${share} % of a core, ${rate('sent')}, ${rate('received')}, ${after.connections} connections`;
}

function cpuMs(pid: number): number {
  const [user, system] = fs.readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ').slice(11, 13);
  return (Number(user) + Number(system)) * msPerTick;
}

function traffic(pid: number): { sent: number; received: number; connections: number } {
  const all = execFileSync('ss', ['--tcp', '--info', '--processes', '--numeric', '--oneline'], { maxBuffer: 2 ** 26 });
  const lines = String(all)
    .split('\n')
    .filter((line) => line.includes(`pid=${pid},`));
  const total = (field: RegExp): number => lines.reduce((sum, line) => sum + Number(field.exec(line)?.[1] ?? 0), 0);
  return { sent: total(/bytes_sent:(\d+)/), received: total(/bytes_received:(\d+)/), connections: lines.length };
}
