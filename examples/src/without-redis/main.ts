// One host of the shop: it runs two workers of app.ts, and replaces them one by one on SIGHUP. PM2 can do the same.
import cluster, { type Worker } from 'node:cluster';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

const restartMs = 1_000;
/** The workers that should be running. */
const workers = new Set<Worker>();
let stopping = false;

/** Resolves when a new worker listens. A worker that crashes is replaced, also while it starts. */
function start(): Promise<void> {
  return new Promise((resolve) => {
    if (stopping) return;
    const worker = cluster.fork();
    workers.add(worker);
    worker.once('listening', () => resolve());
    worker.once('exit', (code, signal) => {
      if (!workers.delete(worker)) return;
      console.error(`worker ${worker.id} crashed (${signal ?? code})`);
      setTimeout(() => resolve(start()), restartMs);
    });
  });
}

async function stop(worker: Worker): Promise<void> {
  if (workers.delete(worker) && worker.process.kill('SIGTERM')) await once(worker, 'exit');
}

async function reload(): Promise<void> {
  for (const old of [...workers]) {
    await start();
    await stop(old);
  }
  console.log('reloaded');
}

cluster.setupPrimary({ exec: fileURLToPath(new URL('./app.js', import.meta.url)) });
let idle = Promise.all([start(), start()]).then(() => console.log('listening'));
process.on('SIGHUP', () => void (idle = idle.then(reload)));
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.on(signal, () => {
    stopping = true;
    for (const worker of workers) void stop(worker);
  });
}
