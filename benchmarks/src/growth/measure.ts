import { setTimeout as sleep } from 'node:timers/promises';
import v8 from 'node:v8';
import vm from 'node:vm';
import { freePorts } from '@coterie/examples/free-ports';
import { connect, openPeer } from 'coterie';
import type { GrowthCase, Scene } from './growth-case.js';

/** The cost of a case at one size. */
export interface Cost {
  readonly usPerOp: number;
  readonly stallMs: number;
  readonly cpuMs: number;
}

const probeMs = 5;
/** Rounds that mostly wait are not repeated beyond this multiple of the CPU time to measure. */
const wallFactorMax = 3;
const settleStepMs = 60;
const settleMsMax = 3_000;
const idleUtilization = 0.1;
const caseMsMax = 60_000;

v8.setFlagsFromString('--expose-gc');
const collectGarbage = vm.runInNewContext('gc') as () => void;

function cpuNowMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** Adds up the CPU time of all threads, and finds the longest event-loop stall, while it is started. */
class Meter {
  cpuMs = 0;
  stallMs = 0;
  #last = { wallMs: 0, cpuMs: 0 };
  #timer: NodeJS.Timeout | undefined;

  start(): void {
    this.#last = { wallMs: performance.now(), cpuMs: cpuNowMs() };
    this.#timer = setInterval(() => this.#probe(), probeMs).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#probe();
  }

  #probe(): void {
    const now = { wallMs: performance.now(), cpuMs: cpuNowMs() };
    const usedMs = now.cpuMs - this.#last.cpuMs;
    this.cpuMs += usedMs;
    // Time in which other programs had the CPU is not a stall of this one.
    this.stallMs = Math.max(this.stallMs, Math.min(usedMs, now.wallMs - this.#last.wallMs));
    this.#last = now;
  }
}

/** Waits for the background work of a case's setup to end. */
async function settle(): Promise<void> {
  for (const untilMs = performance.now() + settleMsMax; performance.now() < untilMs;) {
    const before = performance.eventLoopUtilization();
    await sleep(settleStepMs);
    if (performance.eventLoopUtilization(before).utilization < idleUtilization) return;
  }
}

async function runRounds(growthCase: GrowthCase, scene: Omit<Scene, 'untimed'>, cpuMs: number): Promise<Cost> {
  const meter = new Meter();
  const round = await growthCase.prepare({
    ...scene,
    untimed(work) {
      meter.stop();
      return work().finally(() => meter.start());
    },
  });
  await settle();
  collectGarbage();
  const untilMs = performance.now() + cpuMs * wallFactorMax;
  let operations = 0;
  do {
    meter.start();
    try {
      operations += await round();
    } finally {
      meter.stop();
    }
  } while (meter.cpuMs < cpuMs && performance.now() < untilMs);
  return { usPerOp: (meter.cpuMs * 1000) / operations, stallMs: meter.stallMs, cpuMs: meter.cpuMs };
}

/** Runs a case at one size on a new peer, for about `cpuMs` of CPU time. */
export async function measure(growthCase: GrowthCase, size: number, cpuMs: number, dataDir: string): Promise<Cost> {
  const port = (await freePorts(1))[0]!;
  const url = `ws://127.0.0.1:${port}`;
  const id = 'growth';
  const peer = await openPeer({
    name: 'a',
    dataDir,
    listen: { port, host: '127.0.0.1' },
    cluster: { id, peers: { a: url } },
  });
  const owned: { close(): unknown }[] = [];
  const connected: { close(): unknown }[] = [];
  const own: Scene['own'] = (resource) => {
    owned.push(resource);
    return resource;
  };
  const clients: Scene['clients'] = async (count) => {
    const all = [];
    while (all.length < count) all.push(await connect({ urls: [url], cluster: { id } }));
    connected.push(...all);
    return all;
  };
  const over = new AbortController();
  try {
    await peer.ready();
    const tooLong = sleep(caseMsMax, undefined, { signal: over.signal }).then(() => {
      throw new Error(`it took more than ${caseMsMax} ms at size ${size}`);
    });
    return await Promise.race([runRounds(growthCase, { size, peer, clients, own }, cpuMs), tooLong]);
  } finally {
    over.abort();
    for (const group of [owned, connected, [peer]]) {
      await Promise.allSettled(group.map((resource) => Promise.resolve(resource.close())));
    }
  }
}
