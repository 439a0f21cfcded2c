import { SeededRandom } from '@coterie/raft/testing';
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { securedCluster } from './secured-cluster.js';

interface Report {
  command: string;
  /** The command's position if it was acknowledged. */
  outcome: number | 'unknown' | 'not-applied';
  leader?: string;
  list?: string[];
}

test('no acknowledged command is lost or repeated in 50 rounds of kills', { timeout: 600_000 }, async () => {
  const [names, random, patiently] = [['a', 'b', 'c'], new SeededRandom(1), { timeout: 60_000 }];
  const optionsOf = await securedCluster(names);
  const reports: Report[] = [];
  const members = new Map<string, { child: ChildProcess; acknowledged: number; lists: string[][] }>();
  const start = (name: string, replace: boolean): void => {
    const options = JSON.stringify({ ...optionsOf(name), replace, limits: { snapshotEntries: 200 } });
    const child = fork(path.join(import.meta.dirname, 'loaded-member.mjs'), [options], { execArgv: [] });
    onTestFinished(() => void child.kill('SIGKILL'));
    const member = { child, acknowledged: 0, lists: [] as string[][] };
    members.set(name, member);
    child.on('message', (report: Report) => {
      if (report.list) member.lists.push(report.list);
      else reports.push(report);
      if (typeof report.outcome === 'number') member.acknowledged++;
    });
  };
  const allWrite = () =>
    expect.poll(() => [...members.values()].every((each) => each.acknowledged > 20), patiently).toBe(true);
  for (const name of names) start(name, false);
  await allWrite();
  for (let round = 1; round <= 50; round++) {
    const one = (round % 2 === 0 ? reports.at(-1)!.leader : undefined) ?? random.pick(names);
    const replace = round % 12 === 0;
    const kill = async (name: string): Promise<void> => {
      const { child } = members.get(name)!;
      expect(child.kill('SIGKILL')).toBe(true);
      await once(child, 'exit');
      if (replace) fs.rmSync(optionsOf(name).dataDir, { recursive: true });
      start(name, replace);
    };
    await Promise.all((round % 10 === 0 ? names : [one]).map(kill));
    await allWrite();
  }
  // The first answers show that all writers have ended.
  for (const answers of [1, 2]) {
    for (const { child } of members.values()) child.send('list');
    for (const { lists } of members.values()) await expect.poll(() => lists.length, patiently).toBe(answers);
  }
  const list = members.get('a')!.lists[1]!;
  for (const { lists } of members.values()) expect(lists[1]).toEqual(list);
  const applied = new Set(list);
  expect(applied.size).toBe(list.length);
  const wrong = ({ command, outcome }: Report): boolean =>
    typeof outcome === 'number' ? list[outcome] !== command : outcome !== 'unknown' && applied.has(command);
  expect(reports.filter(wrong)).toEqual([]);
  console.log(`${list.length} commands, ${reports.filter(({ outcome }) => outcome === 'unknown').length} unknown`);
});
