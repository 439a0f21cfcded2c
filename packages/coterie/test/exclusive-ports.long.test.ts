import cluster, { type Worker } from 'node:cluster';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePorts } from '@coterie/examples/free-ports';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { temporaryFolder } from './thread/threaded.js';

const built = (file: string): URL => new URL(`../dist/${file}`, import.meta.url);

/** Writes a program that has `coterie`, `serveEtcd` and the options `solo`. */
function program(main: string): string[] {
  const file = path.join(temporaryFolder(), 'main.mjs');
  const text = `import * as coterie from ${JSON.stringify(built('index.js'))};
    import { serveEtcd } from ${JSON.stringify(built('etcd.js'))};
    const solo = { name: 'a', dataDir: 'data', cluster: { id: 'x', solo: true } };
    ${main};
    console.error('is ready');`;
  fs.writeFileSync(file, text);
  return [file];
}

/** Starts a worker of this process, and waits until it is ready or cannot listen. */
async function fork([exec, ...args]: string[], cwd = temporaryFolder()): Promise<{ worker: Worker; state: string }> {
  cluster.setupPrimary({ exec, args, cwd, execArgv: [], silent: true });
  const worker = cluster.fork();
  const exited = once(worker, 'exit');
  onTestFinished(async () => {
    worker.process.kill('SIGKILL');
    await exited;
  });
  let output = '';
  worker.process.stderr!.on('data', (chunk) => (output += String(chunk)));
  const states = /\bready\b|EADDRINUSE/;
  await vi.waitFor(() => expect(output).toMatch(states), 25_000);
  return { worker, state: states.exec(output)![0] };
}

describe('under node:cluster', () => {
  it.each<[string, (port: number, own: number) => string[]]>([
    [
      'a peer',
      (port) =>
        program(`const cluster = { id: 'x', peers: { a: 'ws://127.0.0.1:${port}' } };
          await coterie.openPeer({ ...solo, cluster, listen: { host: '127.0.0.1', port: ${port} } })`),
    ],
    ['a gateway', (port) => program(`await serveEtcd(await coterie.openPeer(solo), { port: ${port}, open: true })`)],
    [
      'serve --http',
      (port, own) => [
        fileURLToPath(built('cli/main.js')),
        'serve',
        `--listen=127.0.0.1:${own}`,
        `--http=127.0.0.1:${port}`,
      ],
    ],
  ])('a second worker cannot share the port of %s', async (_, command) => {
    const [port, ...own] = await freePorts(3);
    expect((await fork(command(port!, own[0]!))).state).toBe('ready');
    expect((await fork(command(port!, own[1]!))).state).toBe('EADDRINUSE');
  });

  it.each(['SIGTERM', 'SIGKILL'] as const)(
    "a shared peer's gateway moves to the next host after %s",
    async (signal) => {
      const [port] = await freePorts(1);
      const command = program(`const onHost = (peer) => serveEtcd(peer, { port: ${port}, open: true });
      coterie.closeOnSignals([await coterie.openSharedPeer({ ...solo, onHost })])`);
      const cwd = temporaryFolder();
      const { worker } = await fork(command, cwd);
      await fork(command, cwd);
      worker.process.kill(signal);
      await once(worker, 'exit');
      await vi.waitFor(async () => expect((await fetch(`http://127.0.0.1:${port}/version`)).status).toBe(200), 25_000);
    },
  );
});
