// An application for the tests of shared peers. Under node:cluster it is driven by messages, and under PM2 by HTTP.
import http from 'node:http';
import { closeOnSignals, createLocks, openSharedPeer } from 'coterie';

const send = (/** @type {object} */ message) => process.send?.(message);
const onHost = () => send({ hosts: true });
const shared = await openSharedPeer({ ...JSON.parse(process.env.SHARED_OPTIONS ?? ''), onHost });
const add = () => shared.txn({ success: [shared.op.add('counter', 1)] });

if (process.env.HTTP_PORT === undefined) await work();
else serve();

function serve() {
  const server = http.createServer((_request, response) => {
    add().then(
      () => response.end(),
      (error) => response.writeHead(500).end(String(error)),
    );
  });
  server.listen(Number(process.env.HTTP_PORT), '127.0.0.1');
  closeOnSignals([server, shared]);
}

async function work() {
  const fail = (/** @type {unknown} */ what) => send({ failure: `${process.pid}: ${what}` });
  const own = `own/${process.pid}`;
  const locks = createLocks(shared, JSON.parse(process.env.LOCK_OPTIONS ?? '{}'));
  const lock = await locks.mutex(own).acquire();
  let adding = true;
  let closing = false;
  /** @type {number | undefined} */
  let seen;
  lock.signal.addEventListener('abort', () => closing || fail('lost its lock'));

  const follow = async () => {
    for await (const { events } of shared.watch('counter', { initial: true })) {
      for (const { type, entry } of events) {
        if (type !== 'put') throw new Error('the counter was deleted');
        if (seen !== undefined && Number(entry.value) !== seen + 1) fail(`saw ${entry.value} after ${seen}`);
        seen = Number(entry.value);
      }
    }
    if (!closing) fail('its watch ended');
  };
  follow().catch(fail);

  // Each write also stores how many this process has made, so the counter can be checked after the process is killed.
  const write = async () => {
    for (let count = 1; adding; count++) {
      const startedMs = performance.now();
      await lock.kv.txn({ success: [shared.op.add('counter', 1), shared.op.put(own, String(count))] });
      send({ count, tookMs: performance.now() - startedMs });
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  };
  const writing = write().catch(fail);

  process.on('message', async ({ order, ms, counter }) => {
    if (order === 'block') {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
      send({ unblocked: true });
    } else if (order === 'status') send({ member: (await shared.status()).name });
    else if (order === 'check') {
      while (seen !== counter) await new Promise((resolve) => setTimeout(resolve, 10));
      send({ checked: lock.held });
    } else {
      adding = false;
      await writing;
      if (order === 'rest') return void send({ rests: true });
      closing = true;
      await shared.close();
      // Nothing else keeps the process alive.
      process.disconnect?.();
    }
  });
}
