import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { Namespace } from '../../src/chaos/network/namespace.js';
import { namespaces } from '../../src/chaos/network/namespaces.js';
import { delayMs, type Links, type Network } from '../../src/chaos/network/network.js';
import { roundTripMs } from '../../src/chaos/network/round-trip.js';

const places = ['a', 'b', 'c'] as const;
type Place = (typeof places)[number];
const run = promisify(execFile);
/** Until no answer is taken for none. */
const waitMs = 1_000;

const works = await Namespace.open().then(
  (namespace) => (namespace.close(), true),
  () => false,
);

describe.skipIf(lacks({ 'network namespaces (Linux, root and ip)': works }))('a network of namespaces', () => {
  let network: Network;
  let links: Links;
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-chaos-network-'));
  beforeAll(async () => {
    network = await namespaces(places, folder);
    links = network.links!;
  }, 30_000);
  afterAll(() => {
    network.close();
    fs.rmSync(folder, { recursive: true, force: true });
  });

  /** Runs a program of Node at a place. @returns what it printed */
  const node = async (place: Place, program: string, ...args: string[]): Promise<string> => {
    const [command, ...rest] = network.at(place, [process.execPath, '-e', program, ...args]);
    return (await run(command!, rest)).stdout.trim();
  };
  const host = (place: Place): string => network.addresses.get(place)!.host;
  const roundTrip = (from: Place, to: Place): Promise<number> =>
    roundTripMs((program) => network.at(from, program), host(to), waitMs);
  /** Whether a packet arrives, though none could come back. */
  const arrives = async (from: Place, to: Place): Promise<boolean> => {
    const hear = `
      const socket = require('node:dgram').createSocket('udp4');
      const end = (text) => { console.log(text); process.exit(); };
      socket.on('message', () => end('heard')).bind(9);
      setTimeout(() => end('silence'), 1_500);`;
    const say = `
      const socket = require('node:dgram').createSocket('udp4');
      const timer = setInterval(() => socket.send('x', 9, process.argv[1]), 50);
      setTimeout(() => { clearInterval(timer); socket.close(); }, 1_300);`;
    const [heard] = await Promise.all([node(to, hear), node(from, say, host(to))]);
    return heard === 'heard';
  };

  test('all hosts can reach each other', async () => {
    expect(await roundTrip('a', 'b')).toBeLessThan(Infinity);
    expect(await roundTrip('c', 'a')).toBeLessThan(Infinity);
  });

  test('a link can be cut in one direction only', async () => {
    await links.cut('a', 'b');
    expect(await Promise.all([arrives('a', 'b'), arrives('b', 'a')])).toEqual([false, true]);
    expect(await roundTrip('a', 'c')).toBeLessThan(Infinity);
    await links.heal('a', 'b');
    expect(await roundTrip('a', 'b')).toBeLessThan(Infinity);
  });

  test('a host can be disconnected and reconnected', async () => {
    await links.plug('b', 'out');
    expect(await Promise.all([roundTrip('a', 'b'), roundTrip('b', 'c')])).toEqual([Infinity, Infinity]);
    expect(await roundTrip('a', 'c')).toBeLessThan(Infinity);
    await links.plug('b', 'in');
    expect(await roundTrip('a', 'b')).toBeLessThan(Infinity);
  });

  test('packets to and from a host can be delayed, if the machine supports it', async () => {
    if (typeof links.delay === 'string') {
      expect(links.delay).toMatch(/^netem: .+; wirefilter: /);
      return;
    }
    await links.delay.begin('b');
    const ms = await roundTrip('a', 'b');
    expect(ms).toBeGreaterThan(2 * delayMs[0] - 1);
    expect(ms).toBeLessThan(Infinity);
    await links.delay.end('b');
    expect(await roundTrip('a', 'b')).toBeLessThan(Infinity);
  });

  test('a signal reaches the program itself', async () => {
    const [command, ...args] = network.at('a', ['sleep', '60']);
    const child = spawn(command!, args, { stdio: 'ignore' });
    await expect.poll(() => fs.readFileSync(`/proc/${child.pid!}/comm`, 'utf8')).toBe('sleep\n');
    child.kill('SIGKILL');
    await once(child, 'exit');
  });
});
