import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { openSharedPeer } from 'coterie';
import { failure, solo, temporaryFolder } from '../../coterie/test/thread/threaded.js';

const unix = process.platform !== 'win32';
const nobody = 65_534;

/** Runs `code`, in which `open()` opens the shared peer. */
function start(options: object, code: string): ChildProcessWithoutNullStreams {
  const program = `
    import { closeOnSignals, openSharedPeer } from '${new URL('../../coterie/dist/index.js', import.meta.url).href}';
    const open = () => openSharedPeer(${JSON.stringify({ ...solo, ...options })});
    ${code}`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program]);
  onTestFinished(() => void child.kill('SIGKILL'));
  return child;
}

describe.runIf(process.geteuid?.() === 0)('root', () => {
  it("attaches to another user's data, but never hosts it", async () => {
    const dataDir = temporaryFolder();
    const host = start({ dataDir }, `await open(); console.log('up');`);
    await once(host.stdout, 'data');
    fs.chownSync(path.join(dataDir, 'store'), nobody, nobody);
    const script = await openSharedPeer({ ...solo, dataDir, closeTimeoutMs: 100 });
    onTestFinished(() => script.close());
    await script.put('k', 'v');
    host.kill('SIGKILL');
    await once(host, 'exit');
    expect((await failure(script.get('k', { timeoutMs: 3_000 }))).message).toContain(`belongs to user ${nobody}`);
    await script.close();
    const error = await failure(openSharedPeer({ ...solo, dataDir, openTimeoutMs: 50 }));
    expect([error.code, error.message]).toEqual(['ERR_STORAGE', expect.stringContaining('root only attaches')]);
  });

  it("hosts its own data in another user's volume", async () => {
    const dataDir = temporaryFolder();
    fs.chownSync(dataDir, nobody, nobody);
    for (let opens = 0; opens < 2; opens++) {
      await using shared = await openSharedPeer({ ...solo, dataDir });
      expect(shared.peer).toBeDefined();
    }
  });
});

describe.skipIf(lacks('signals'))('signals', () => {
  it("after 20 reloads, one SIGTERM listener closes the peer after the newest load's other resources", async () => {
    const child = start(
      { dataDir: temporaryFolder() },
      `for (let load = 1; load <= 20; load++) {
        const kv = await open();
        const drain = async () => {
          await new Promise((resolve) => setTimeout(resolve, 500));
          console.log(await kv.put('k', 'v').then(() => 'written', (error) => error.code));
        };
        closeOnSignals([{ close: load === 20 ? drain : () => undefined }, kv]);
      }
      console.log(process.listenerCount('SIGTERM'));
      process.kill(process.pid, 'SIGTERM');`,
    );
    const [out, ended] = await Promise.all([child.stdout.toArray(), once(child, 'exit')]);
    expect([out.join(''), ended[1]]).toEqual(['1\nwritten\n', 'SIGTERM']);
  });

  it("the error of an open that times out names the suspended host's process id", async () => {
    const dataDir = temporaryFolder();
    const host = start({ dataDir }, `await open(); console.log('up');`);
    await once(host.stdout, 'data');
    host.kill('SIGSTOP');
    const { message } = await failure(openSharedPeer({ ...solo, dataDir, openTimeoutMs: 50 }));
    expect(message).toContain(`process ${host.pid}`);
    expect(message).not.toContain('openSharedPeer');
  });
});

it.runIf(unix).each([false, true])('process.exit() leaves no socket (thread: %s)', async (thread) => {
  const dataDir = temporaryFolder();
  const [code] = await once(start({ dataDir, thread }, 'await open(); process.exit(7);'), 'exit');
  expect([code, fs.readdirSync(dataDir).filter((name) => name.endsWith('.sock'))]).toEqual([7, []]);
});
