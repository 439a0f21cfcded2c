import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { freePorts } from '../src/demo/free-ports.js';
import { readGuides, type Step } from './getting-started/page.js';
import { ReaderFolder } from './getting-started/reader.js';

const { sections, files: pageFiles } = await readGuides('operations/recovery');
const { steps } = sections.find(({ title }) => title === 'The application cannot start')!;
const secret = '0123456789abcdef'.repeat(4);

/** An application whose schema takes only numbers. */
const applicationWith = (options: object, kv: string): string => `
  import { closeOnSignals, createConfig, openPeer } from 'coterie';
  const peer = await openPeer({ ...${JSON.stringify(options)}, dataDir: './data' });
  closeOnSignals([peer]);
  await peer.ready();
  const validate = (value) => (typeof value.fee === 'string' ? { issues: [{ message: 'no number' }] } : { value });
  const schema = { '~standard': { version: 1, vendor: 'own', validate } };
  const config = await createConfig(${kv}).namespace('pay/prod', { schema }).client();
  console.log('fee is', config.get('fee'));`;

/** Publishes the good release 1 and the bad release 2. */
const publisherWith = (options: object, kv: string): string => `
  import { createConfig, openPeer } from 'coterie';
  const peer = await openPeer({ ...${JSON.stringify(options)}, dataDir: './data' });
  await peer.ready();
  const payments = createConfig(${kv}).namespace('pay/prod');
  for (const fee of process.argv[2] ? [3, '12'] : [])
    await (await payments.draft()).set('fee', fee).publish({ author: 'bob' });
  console.log('up');`;

/** A command in the foreground of a terminal. */
function foreground(cwd: string, commands: string) {
  const shell = spawn('bash', ['-c', commands], { cwd, detached: true });
  const ended = once(shell, 'close');
  let printed = '';
  for (const stream of [shell.stdout, shell.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (printed += text));
  const signal = async (name: NodeJS.Signals): Promise<void> => {
    if (!shell.stdout.closed) process.kill(-shell.pid!, name);
    await ended;
  };
  onTestFinished(() => signal('SIGKILL'));
  const shows = (pattern: string) => expect.poll(() => printed, { timeout: 90_000 }).toMatch(new RegExp(pattern));
  return { shows, pressCtrlC: () => signal('SIGINT') };
}

/** Each member has a folder of its own, as on its machine. */
async function follow(members: readonly object[], steps: readonly Step[], kv = 'peer'): Promise<void> {
  const folders = members.map((options) => {
    const files = { 'app.mjs': applicationWith(options, kv), 'publish.mjs': publisherWith(options, kv) };
    const folder = new ReaderFolder(
      new Map([...pageFiles, ...Object.entries(files), ['cluster.secret', `${secret}\n`]]),
    );
    onTestFinished(() => folder[Symbol.dispose]());
    return folder.path;
  });
  const runUntil = async (commands: (index: number) => string, pattern: string) => {
    const running = folders.map((folder, index) => foreground(folder, commands(index)));
    await Promise.all(running.map(({ shows }) => shows(pattern)));
    return running;
  };
  const publishers = await runUntil((index) => `node publish.mjs ${index === 0 ? 'yes' : ''}`, 'up');
  for (const each of publishers) await each.pressCtrlC();
  // The first failures take the quorum from the others.
  const failing = folders.map((folder) => foreground(folder, 'node app.mjs'));
  await Promise.any(failing.map(({ shows }) => shows('no number')));
  for (const each of failing) await each.pressCtrlC();

  const serve = steps.at(-2);
  const served = serve === undefined ? [] : await runUntil(() => serve.commands, serve.shows[0]!.replace('…', '.*'));
  await promisify(execFile)('bash', ['-ec', steps.at(-1)!.commands], { cwd: folders[0] });
  for (const [index, folder] of folders.entries()) {
    await served[index]?.pressCtrlC();
    await foreground(folder, 'node app.mjs').shows('fee is .*3');
  }
}

describe.skipIf(lacks('bash', 'symlinks', 'signals'))('the runbook recovers from a refused release', () => {
  test('one member', { timeout: 200_000 }, async () => {
    await follow([{ name: 'a', cluster: { id: 'shop', solo: true } }], steps.slice(0, 2));
  });

  test('three secured members', { timeout: 200_000 }, async () => {
    const ports = await freePorts(3);
    const peers = Object.fromEntries(ports.map((port, index) => ['abc'[index]!, `wss://127.0.0.1:${port}`]));
    const cluster = { id: 'shop', peers, secret };
    const members = ports.map((port, index) => ({ name: 'abc'[index], listen: { port, tls: 'secret' }, cluster }));
    await follow(members, steps.slice(2, 4));
  });

  test('a configuration under a key prefix', { timeout: 200_000 }, async () => {
    await follow([{ name: 'a', cluster: { id: 'shop', solo: true } }], steps.slice(4), "peer.namespace('shop/')");
  });
});
