import { spawn, type ChildProcessByStdio } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { readArguments } from '../../src/chaos/arguments.js';
import { checkKey } from '../../src/chaos/checks/linearizable.js';
import { fencedBy } from '../../src/chaos/clients/holders.js';
import { byKey } from '../../src/chaos/history.js';
import type { Operation } from '../../src/chaos/operation.js';
import { remoteFrom } from '../../src/chaos/processes.js';

const program = fileURLToPath(new URL('../../dist/chaos/main.js', import.meta.url));
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-chaos-test-'));
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

/** Starts the command, its temporary files below the folder of the test. */
function start(...args: string[]): ChildProcessByStdio<null, Readable, Readable> {
  return spawn(process.execPath, [program, ...args], {
    env: { ...process.env, TMPDIR: folder },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
}

/** All that runs because of it, also what it has started; found by the folder, which they all have been told. */
const ours = (): string[] =>
  fs.readdirSync('/proc').filter((pid) => {
    try {
      return /^\d+$/.test(pid) && fs.readFileSync(`/proc/${pid}/environ`, 'utf8').includes(`TMPDIR=${folder}`);
    } catch {
      return false;
    }
  });

async function chaos(...args: string[]): Promise<{ code: number | null; printed: string }> {
  const child = start(...args);
  let printed = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data: Buffer) => (printed += data.toString()));
  const code = await new Promise<number | null>((resolve) => child.once('close', resolve));
  return { code, printed };
}

/** As somebody does who has the file alone. */
const keysWithoutOrder = (operations: readonly Operation[]): string[] =>
  [...byKey(operations)].filter(([, each]) => checkKey(each).kind !== 'linearizable').map(([key]) => key);

describe('npm run chaos', () => {
  test.skipIf(lacks('signals'))(
    'real processes keep their guarantees under faults, and the saved history is linearizable',
    async () => {
      const file = path.join(folder, 'history.jsonl');
      const { code, printed } = await chaos(
        ...['--seconds', '6', '--peers', '3', '--clients', '2', '--seed', '7', '--out', file],
      );
      expect(printed).toMatch(/\n {2}stopped +1( +[\d,]+){4} +[\d.]+ s\n[^]*\nEverything holds\.\n$/);
      expect(printed).toMatch(/\n {2}remote deliveries +[1-9][\d,]* from clients, [1-9][\d,]* to clients\n/);
      expect(code).toBe(0);
      expect(fs.readdirSync(folder)).toEqual(['history.jsonl']);

      const lines = fs.readFileSync(file, 'utf8').trimEnd().split('\n');
      const history = lines.map((line) => JSON.parse(line) as Operation);
      for (const operation of history) {
        expect(Object.keys(operation)).toEqual(['client', 'call_ns', 'return_ns', 'op', 'key', 'input', 'output']);
        const { return_ns, call_ns, output } = operation;
        if (return_ns === null) expect(output).toBeNull();
        else expect(return_ns).toBeGreaterThan(call_ns);
        if (output !== null) expect(Object.keys(output)).toEqual(['value', 'modRevision', 'ok']);
      }
      expect(new Set(history.map(({ op }) => op))).toEqual(new Set(['get', 'put', 'delete', 'txn-cas']));
      expect(new Set(history.map(({ key }) => fencedBy(key)))).toContain('election');
      expect(new Set(history.map(({ client }) => client >= remoteFrom))).toEqual(new Set([false, true]));
      expect(keysWithoutOrder(history)).toEqual([]);

      // The last read of a key that answers with what is older shows.
      const last = history.findLast(({ op, output }) => op === 'get' && output?.value !== null)!;
      const older = history.find(({ key, op, output }) => key === last.key && op === 'put' && output !== null)!;
      expect(older.output).not.toEqual(last.output);
      const stale = history.map((operation): Operation => {
        return operation === last ? { ...last, output: older.output } : operation;
      });
      expect(keysWithoutOrder(stale)).toEqual([last.key]);
    },
  );

  test.skipIf(lacks('linux')).each(['SIGINT', 'SIGKILL'] as const)('%s leaves no process behind', async (signal) => {
    const child = start('--seconds', '60', '--clients', '1');
    await new Promise<void>((resolve) => {
      child.stdout.on('data', (data: Buffer) => data.toString().includes(' processes are up') && resolve());
    });
    expect(ours().length).toBeGreaterThan(5);
    child.kill(signal);
    // Network namespaces go with the last process in them.
    await expect.poll(ours, { timeout: 30_000 }).toEqual([]);
  });

  test('an invalid argument exits with 2 and prints the usage', async () => {
    const { code, printed } = await chaos('--minutes', 'five');
    expect(code).toBe(2);
    expect(printed).toMatch(/^--minutes must be [^]*not 'five'\n\nusage: npm run chaos -- /);
  });

  test.each([
    [['--minutes', '0'], "--minutes must be from 5 seconds to 60 minutes, not '0'"],
    [['--minutes', ''], "--minutes must be from 5 seconds to 60 minutes, not ''"],
    [['--seconds', '1e9'], "--seconds must be from 5 seconds to 60 minutes, not '1e9'"],
    [['--minutes', '1', '--seconds', '60'], '--minutes and --seconds do not go together'],
    [['--network', 'wlan'], "--network must be namespaces or loopback, not 'wlan'"],
    [['--peers', '2'], "--peers must be a whole number from 3 to 9, not '2'"],
    [['--clients', '51'], "--clients must be a whole number from 0 to 50, not '51'"],
    [['--seed', '1.5'], "--seed must be a whole number from 1 to 2147483647, not '1.5'"],
    [['--out', ''], "--out must be a file, not ''"],
    [['--out', os.tmpdir()], `--out must be a file, not '${os.tmpdir()}'`],
    [['--out', path.join(folder, 'none', 'x')], `--out ${path.join(folder, 'none', 'x')} cannot be written: `],
    [['--minuts', '5'], "Unknown option '--minuts'"],
    [['5'], "Unexpected argument '5'"],
  ])('%j is refused', (args, message) => {
    expect(() => readArguments(args)).toThrow(message);
  });

  test('without arguments it takes a minute, with five members and ten clients', () => {
    expect(readArguments([])).toMatchObject({ seconds: 60, peers: 5, clients: 10, out: undefined });
    expect(readArguments(['--minutes', '0.5', '--seed', '3'])).toMatchObject({ seconds: 30, seed: 3 });
  });
});
