// A process of a shared peer that publishes numbered messages without awaiting them, and records all that it receives.
import fs from 'node:fs';
import { openSharedPeer } from 'coterie';

const nowMs = () => Number(process.hrtime.bigint()) / 1e6;
const onHost = () => process.send?.({ hosts: true });
const kv = await openSharedPeer({ ...JSON.parse(process.argv[2] ?? ''), logger: false, onHost });

/** @type {import('./channel-takeovers.long.test.js').Log} */
const log = { pid: process.pid, subscribedMs: 0, calledMs: [], pending: 0, rejections: [], arrivals: [], gaps: [] };

function publish() {
  const n = log.calledMs.push(nowMs()) - 1;
  log.pending++;
  kv.publish(`news/${n % 3}`, `${process.pid} ${n}`)
    .catch((error) => log.rejections.push(`message ${n}: ${error.code}, ${error.outcome}`))
    .finally(() => log.pending--);
}

await kv.subscribe(
  { prefix: 'news/' },
  ({ value }) => {
    const [pid = 0, n = 0] = value.split(' ').map(Number);
    log.arrivals.push({ pid, n, atMs: nowMs() });
  },
  { onGap: ({ resumed }) => log.gaps.push({ resumed, atMs: nowMs() }) },
);
log.subscribedMs = nowMs();
setInterval(publish, 10);

process.on('disconnect', () => process.exit());
process.on('message', (/** @type {{ blockWhile?: string }} */ { blockWhile }) => {
  if (blockWhile === undefined) {
    process.send?.({ log });
    return;
  }
  publish();
  fs.writeFileSync(blockWhile, '');
  while (fs.existsSync(blockWhile)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  // The process has not yet seen that its connection is closed.
  for (let left = 3; left > 0; left--) publish();
});
process.send?.({ log });
