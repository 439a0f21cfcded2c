import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { freePorts } from '@coterie/examples/free-ports';
import { rolldown } from 'rolldown';
import { describe, expect, it } from 'vitest';
import { temporaryFolder } from './threaded.js';

const built = (file: string): string => fileURLToPath(new URL(`../../dist/${file}`, import.meta.url));

/**
 * Writes a program whose `main` can call `open(options)`, into a folder of its own. Node.js needs `entry` as a URL on
 * Windows, and a bundler needs it as a path.
 */
function program(main: string, entry = pathToFileURL(built('index.js')).href): string {
  const file = path.join(temporaryFolder(), 'main.mjs');
  const dataDir = JSON.stringify(path.join(path.dirname(file), 'data'));
  const text = `import { openPeer } from ${JSON.stringify(entry)};
    const solo = { name: 'a', dataDir: ${dataDir}, cluster: { id: 'x', solo: true }, thread: true };
    const open = (options) => openPeer({ ...solo, ...options });
    (async () => { ${main} })();`;
  fs.writeFileSync(file, text);
  return file;
}

/** What the program prints. It must exit by itself. */
function run(args: readonly string[], env: Readonly<Record<string, string>> = {}): string {
  const options = { encoding: 'utf8', timeout: 50_000, env: { ...process.env, ...env }, cwd: '/' } as const;
  const { status, stdout, stderr } = spawnSync(process.execPath, args, options);
  expect([status, stderr]).toEqual([0, '']);
  return stdout.trim().replaceAll('\n', ' ');
}

const putAndGet = `await peer.put('k', 'v'); console.log((await peer.get('k')).value); await peer.close();`;

describe('the process', () => {
  it('stays alive for the calls of an unreferenced peer, and exits afterwards', () => {
    const calls = `const peer = (await open()).unref();
      await peer.ready();
      const watch = peer.watch('k');
      await watch.ready;
      await peer.put('k', 'v');
      console.log((await watch.next()).value.kind, (await peer.members.list()).length);
      console.log((await peer.diagnostics()).openWrites, (await peer.metrics()).peer);`;
    expect(run([program(`${calls} await peer.close(); console.log('closed');`)])).toBe('change 1 0 a closed');
    const endless = `watch.next(); await peer.lease({ ttlMs: 1000 }); console.log('end');`;
    expect(run([program(`${calls} ${endless}`)])).toBe('change 1 0 a end');
  });

  it('stays alive while a watch of an unreferenced peer reads from the disk, and exits afterwards', () => {
    const main = `const first = await open({ thread: false });
      await Promise.all(Array.from({ length: 3000 }, (_, n) => first.put('k' + n, 'v'.repeat(500))));
      await first.close();
      const peer = (await open()).unref();
      for (const options of [{ initial: true }, { fromRevision: 1 }]) {
        let seen = 0;
        for await (const { events } of peer.watch({ prefix: 'k' }, options))
          if ((seen += events.length) === 3000) break;
        console.log(seen);
      }
      await peer.watch('never').next();`;
    expect(run([program(main)])).toBe('3000 3000');
  });

  it('is kept alive by an open peer', () => {
    const main = `const peer = (await open()).unref().ref();
      setTimeout(() => peer.close().then(() => console.log('closed')), 500).unref();`;
    expect(run([program(main)])).toBe('closed');
  });

  it('survives a worker that runs out of memory, and is not kept alive by the failed peer', () => {
    const main = `const peer = await open({ dataDir: ':memory:', logger: false });
      const fill = async () => { for (let n = 0; ; n++) await peer.put(String(n).padEnd(4000, 'k') + Math.random(), ''); };
      await Promise.allSettled(Array.from({ length: 200 }, fill));
      const { reason, error } = await peer.closed;
      console.log(reason, error.cause.code);`;
    expect(run(['--max-old-space-size=40', program(main)])).toBe('failed ERR_WORKER_OUT_OF_MEMORY');
  });

  it('may have memory flags, preloads and loaders, which do not run in the worker', () => {
    const preload = path.join(temporaryFolder(), 'preload.cjs');
    fs.writeFileSync(preload, "if (require('node:worker_threads').isMainThread) console.log('preloaded');");
    const hook = `data:text/javascript,import { isMainThread } from 'node:worker_threads';
      import { register } from 'node:module';
      if (!isMainThread) throw new Error('in the worker');
      register('data:text/javascript,export const resolve = (s, c, next) => next(s, c);');`;
    const flags = ['--max-old-space-size=256', '--expose-gc', '--title=app', '--import', hook];
    const env = { NODE_OPTIONS: `--max-semi-space-size=8 --require ${JSON.stringify(preload)} --tls-min-v1.3` };
    expect(run([...flags, program(`const peer = await open(); ${putAndGet}`)], env)).toBe('preloaded v');
  });

  it('may be a worker of node:cluster', async () => {
    const [port] = await freePorts(1);
    const main = `const { default: cluster } = await import('node:cluster');
      if (cluster.isPrimary) return void cluster.fork().on('exit', (code) => (process.exitCode = code));
      const peer = await open({ listen: { port: ${port} }, cluster: { id: 'x', peers: { a: 'ws://127.0.0.1:${port}' } } });
      ${putAndGet}
      cluster.worker.disconnect();`;
    expect(run([program(main)])).toBe('v');
  });
});

describe('a bundle', () => {
  /** Bundles `input` into a folder where only LevelDB is installed. */
  async function bundle(input: string, format: 'esm' | 'cjs', conditionNames: string[]): Promise<string> {
    const folder = temporaryFolder();
    fs.mkdirSync(path.join(folder, 'node_modules'));
    const level = fileURLToPath(new URL('../../../../node_modules/classic-level', import.meta.url));
    fs.symlinkSync(level, path.join(folder, 'node_modules', 'classic-level'), 'junction');
    const file = path.join(folder, format === 'esm' ? 'bundle.mjs' : 'bundle.cjs');
    const external = ['classic-level', 'bufferutil', 'utf-8-validate', 'msgpackr-extract'];
    await using build = await rolldown({ input, platform: 'node', external, resolve: { conditionNames } });
    await build.write({ file, format, codeSplitting: false });
    return file;
  }
  const usual = ['module', 'node', 'import', 'default'];

  it.each(['esm', 'cjs'] as const)('as %s needs no second file', async (format) => {
    const [port] = await freePorts(1);
    const main = `const peer = await open({ listen: { port: ${port} }, cluster: { id: 'x', peers: { a: 'ws://127.0.0.1:${port}' } } });
      ${putAndGet}`;
    expect(run([await bundle(program(main, built('index.js')), format, usual)])).toBe('v');
  });

  it('built without the "module" export condition asks for thread.workerFile, and runs with it', async () => {
    const workerFile = await bundle(built('engine-worker.js'), 'esm', usual);
    const main = `await open().catch((error) => console.log(error.argument, error.message.includes('engine-worker')));
      const peer = await open({ thread: { workerFile: ${JSON.stringify(workerFile)} } });
      ${putAndGet}`;
    expect(run([await bundle(program(main, built('index.js')), 'esm', usual.slice(1))])).toBe(
      'thread.workerFile true v',
    );
  });
});
