import { lacks } from '@coterie/test-support/requirements';
import { openSharedPeer } from 'coterie';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { solo, temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { openCluster, readerSecret, run, start } from './command.js';

// Each test starts several processes, one after the other.
vi.setConfig({ testTimeout: 300_000 });

let cluster: Awaited<ReturnType<typeof openCluster>>;
beforeAll(async () => void (cluster = await openCluster()));
afterAll(() => cluster.close());

const started = 'subscribed; waiting for messages\n';

/** Resolves when the subscription has started. */
async function subscribe(args: readonly string[], env = cluster.env) {
  const running = start(env, ['subscribe', ...args]);
  onTestFinished(() => void running.child.kill('SIGKILL'));
  let err = '';
  running.child.stderr.on('data', (chunk: string) => (err += chunk));
  const reported = (text: string) => expect.poll(() => err, { timeout: 60_000 }).toContain(text);
  await reported(started);
  return { ...running, reported };
}

test.skipIf(lacks('signals'))('subscribe prints what publish sends, until SIGINT', async () => {
  const [names, prefix] = await Promise.all([subscribe(['a/1', 'b', 'b']), subscribe(['--prefix', 'a/', '--json'])]);
  expect(await run(cluster.env, ['publish', 'b', 'one'])).toEqual({ code: 0, out: '', err: '' });
  await names.saw('one');
  const binary = await run(cluster.env, ['publish', 'a/1', '-', '--json'], Buffer.of(0xff, 0x1b));
  expect(binary).toEqual({ code: 0, out: '{"ok":true}\n', err: '' });
  await Promise.all([names.saw('a/1'), prefix.saw('\n')]);
  for (const { child } of [names, prefix]) child.kill('SIGINT');
  expect(await names.ended).toEqual({ code: 130, out: 'b\tone\na/1\t\xff\x1b\n', err: started });
  const revision: unknown = expect.any(Number);
  expect(JSON.parse((await prefix.ended).out)).toEqual({ channel: 'a/1', valueBase64: '/xs=', revision });
});

test.each([[[]], [['--json']]])('a terminal gets no control characters, with the options %j', async (options) => {
  const asTerminal = { NODE_OPTIONS: '--import=data:text/javascript,process.stdout.isTTY=true' };
  const { saw } = await subscribe(['--all', ...options], { ...cluster.env, ...asTerminal });
  await cluster.peer.publish('t\x07', '\x1b[2J\u009b\u202e');
  expect(await saw('\n')).toMatch(/^[ -~]*t\\u0007[\t -~]+\\u001b\[2J\\u009b\\u202e[ -~]*\n$/);
});

test('a slow reader causes a counted gap, and one that exits ends the command', async () => {
  const { child, ended, reported, saw } = await subscribe(['slow']);
  let err = '';
  child.stderr.on('data', (chunk: string) => (err += chunk));
  child.stdout.pause();
  let sent = 0;
  for (; !err.includes('too slow') && sent < 200; sent++) {
    await cluster.peer.publish('slow', 'x'.repeat(2 ** 20));
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  expect(err).toContain('gap: standard output is too slow');
  child.stdout.resume();
  await reported('gap: output has resumed; messages dropped: ');
  await cluster.peer.publish('slow', 'last');
  const lines = (await saw('last\n')).split('\n').length - 2;
  expect(lines + Number(/dropped: (\d+)/.exec(err)![1])).toBe(sent);
  child.stdout.destroy();
  await cluster.peer.publish('slow', 'unread');
  expect((await ended).code).toBe(0);
});

test('with --data-dir, a takeover is reported as one gap', async () => {
  const dataDir = temporaryFolder();
  const first = await openSharedPeer({ ...solo, dataDir });
  const { child, ended, reported, saw } = await subscribe(['a', 'b', '--data-dir', dataDir], {});
  await first.close();
  await using second = await openSharedPeer({ ...solo, dataDir });
  await reported('has resumed');
  await second.publish('b', 'after');
  await saw('b\tafter\n');
  child.kill();
  expect((await ended).err.match(/^gap: [^;]*/gm)).toEqual([
    'gap: delivery is interrupted',
    'gap: delivery has resumed',
  ]);
});

test.each([
  [['subscribe'], 2, 'one of CHANNEL'],
  [['subscribe', 'a', '--all'], 2, 'only one of'],
  [['subscribe', '--prefix', ''], 2, 'use --all'],
  [['publish', '', 'x'], 2, 'CHANNEL is empty'],
  [['publish', 'open/a', '-'], 2, 'the limit for a message is 16777216 bytes'],
  [['publish', 'open/a', 'x'], 3, 'ERR_PERMISSION'],
  [['subscribe', 'open/a', 'closed'], 3, 'ERR_PERMISSION'],
])('%j of an account that may only read exits with %i', async (args, code, text) => {
  const env = { ...cluster.env, COTERIE_SECRET: readerSecret };
  const input = args.includes('-') ? Buffer.alloc(2 ** 24 + 1) : '';
  const ended = await run(env, [...args, '--name', 'reader'], input);
  expect(ended).toEqual({ code, out: '', err: expect.stringContaining(text) });
});
