// A member whose application writes, idles or blocks, as the suite asks.
import { createHistogram, monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { createLocks, openPeer } from 'coterie';

/** What the process is started with. */
export interface MemberOptions {
  readonly name: string;
  readonly dataDir: string;
  readonly peers: Readonly<Record<string, string>>;
  readonly thread: boolean;
}

/** The puts of one measurement. */
export interface Puts {
  readonly done: number;
  readonly failed: number;
  readonly perSecond: number;
  readonly p50Us: number;
  readonly p99Us: number;
  readonly maxUs: number;
}

/** What the process can be asked. */
export type Requests = typeof requests;

/** Renewed after a third, so a lock survives a block of 1 s and is lost in one of 3 s. */
const lockTtlMs = 2_500;
const keys = 10_000;
const value = 'v'.repeat(256);
const paceMs = 5;
const probeMs = 1;

const { name, dataDir, peers, thread } = JSON.parse(process.argv[2] ?? '{}') as MemberOptions;
const port = Number(new URL(peers[name]!).port);
const peer = await openPeer({ name, dataDir, listen: { port }, cluster: { id: 'eventloop', peers }, thread });
await peer.ready();
const locks = createLocks(peer, { ttlMs: lockTtlMs });
let held: { readonly held: boolean; release(): Promise<unknown> } | undefined;

/** Times the puts that `drive` starts. */
async function timed(drive: (put: () => Promise<void>) => Promise<unknown>): Promise<Puts> {
  const latencies = createHistogram();
  let [started, failed] = [0, 0];
  const begunMs = performance.now();
  await drive(async () => {
    const sentMs = performance.now();
    await peer.put(`load/${started++ % keys}`, value).catch(() => failed++);
    latencies.record(Math.ceil((performance.now() - sentMs) * 1000));
  });
  const done = started - failed;
  const perSecond = (done * 1000) / (performance.now() - begunMs);
  const [p50Us, p99Us] = [latencies.percentile(50), latencies.percentile(99)];
  return { done, failed, perSecond, p50Us, p99Us, maxUs: latencies.max };
}

const requests = {
  /** The leader and its term, confirmed by a quorum. */
  async leader() {
    await peer.ready();
    const { leader, term } = peer.status();
    return { leader, term };
  },
  /** An open loop: puts start on schedule, whether earlier ones have finished or not. */
  steady: ({ perSecond, ms }: { readonly perSecond: number; readonly ms: number }) =>
    timed(async (put) => {
      const puts: Promise<void>[] = [];
      const begunMs = performance.now();
      for (let elapsedMs = 0; elapsedMs < ms; elapsedMs = performance.now() - begunMs) {
        while (puts.length < (elapsedMs * perSecond) / 1000) puts.push(put());
        await sleep(paceMs);
      }
      await Promise.all(puts);
    }),
  /** Closed loops. */
  clients: ({ clients, ms }: { readonly clients: number; readonly ms: number }) =>
    timed((put) => {
      const endMs = performance.now() + ms;
      const client = async (): Promise<void> => {
        while (performance.now() < endMs) await put();
      };
      return Promise.all(Array.from({ length: clients }, client));
    }),
  async acquire({ lock }: { readonly lock: string }) {
    held = await locks.mutex(lock).acquire();
  },
  /** Whether the lock could be acquired within `ms`. */
  async contend({ lock, ms }: { readonly lock: string; readonly ms: number }) {
    const mutex = locks.mutex(lock);
    return mutex.run(() => true, { timeoutMs: ms }).catch(() => false);
  },
  /** Returns the lock's `held` on the line after the block. */
  async block({ ms }: { readonly ms: number }) {
    // Waiting instead of spinning leaves the CPU to the other members, as separate machines would.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    return held?.held === true;
  },
  async release() {
    await held?.release();
  },
  /** Two phases of `ms`, because the probe for stalls would count as load. */
  async idle({ ms }: { readonly ms: number }) {
    const before = performance.eventLoopUtilization();
    await sleep(ms);
    const { utilization } = performance.eventLoopUtilization(before);
    const delays = monitorEventLoopDelay({ resolution: probeMs });
    delays.enable();
    await sleep(ms);
    delays.disable();
    return { busyPercent: utilization * 100, stallMs: Math.max(0, delays.max / 1e6 - probeMs) };
  },
  rssMiB: async () => process.memoryUsage.rss() / 2 ** 20,
  close: () => peer.close(),
};

process.on('message', ({ id, request }: { id: number; request: { type: keyof Requests } }) => {
  requests[request.type](request as never).then(
    (result) => process.send?.({ id, result }),
    (error: unknown) => process.send?.({ id, error: String(error) }),
  );
});
process.on('disconnect', () => process.exit());
process.send?.('open');
