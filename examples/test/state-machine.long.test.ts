import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../src/demo/free-ports.js';

test('the word count has at most 40 lines, and survives the kill of all its processes', async () => {
  const source = fs.readFileSync(path.join(import.meta.dirname, '../src/state-machine/main.ts'), 'utf8');
  expect(source.split('\n').length).toBeLessThanOrEqual(40);
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-words-'));
  onTestFinished(() => fs.rmSync(cwd, { recursive: true, maxRetries: 5 }));
  const ports = (await freePorts(3)).join();
  const start = (name: string) => {
    const program = path.join(import.meta.dirname, '../dist/state-machine/main.js');
    const child = spawn(process.execPath, [program, name, ports], { cwd, stdio: ['pipe', 'pipe', 'inherit'] });
    onTestFinished(() => void child.kill('SIGKILL'));
    const lines = createInterface({ input: child.stdout });
    const type = (line: string): Promise<unknown[]> => {
      child.stdin.write(`${line}\n`);
      return once(lines, 'line');
    };
    return { child, type, exited: once(child, 'exit') };
  };
  const first = ['a', 'b', 'c'].map(start);
  for (const [at, { type }] of first.entries()) expect(await type('raft')).toEqual([`${at + 1}`]);
  for (const { child } of first) child.kill('SIGKILL');
  for (const { exited } of first) await exited;
  const second = ['b', 'c'].map(start);
  for (const { type } of second) expect(await type('')).toEqual(['[["raft",3]]']);
  for (const { child } of second) child.stdin.end();
  for (const { exited } of second) expect(await exited).toEqual([0, null]);
});
