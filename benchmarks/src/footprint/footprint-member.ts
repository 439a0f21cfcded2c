// One member of a cluster whose footprint is measured: an application that has nothing but its peer and its clients.
import { openPeer } from 'coterie';
import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fill } from '../load/fill.js';
import { keyName, PutLoad, randomValues } from '../load/put-load.js';
import { serveWorker } from '../load/serve-worker.js';
import { machineMs } from '../machine-ms.js';
import type { FootprintOrder, StateChange, Usage } from './footprint-orders.js';
import { putInTurns, putTogether } from './small-puts.js';
import { SteadyUse } from './steady-use.js';

/** What such a process is started with. */
export interface FootprintMemberOptions {
  readonly name: string;
  readonly port: number;
  readonly dataDir: string;
  /** Where this member finds the others, which may be elsewhere than where the others find them. */
  readonly peers: Readonly<Record<string, string>>;
}

const { name, port, dataDir, peers } = JSON.parse(process.argv[2] ?? '{}') as FootprintMemberOptions;
const lookMs = 10;
/** A read that is given up and asked again would count until the one that is answered in time. */
const patientMs = 300_000;

// First, so that its clock runs when the peer begins to work.
serveWorker({
  load: (options) => new PutLoad(async (key, value) => (await opening).put(key, value), options),
  async fill({ keys, valueBytes }) {
    const values = randomValues(valueBytes);
    await fill(await opening, keys, (n) => [keyName(n), values[n % values.length]!]);
  },
  async status() {
    const { state, leader, term } = (await opening).status();
    return { ready: state === 'ready', term, ...(leader === undefined ? {} : { leader }) };
  },
  counts: () => ({}),
  footprint: obey,
  stallsEveryMs: 1,
  close: async () => (await opening).close(),
});

const calledMs = machineMs();
const opening = openPeer({
  name,
  dataDir,
  listen: { port, host: '127.0.0.1' },
  cluster: { id: 'footprint', peers },
});
const ready = opening.then(async (peer) => {
  await peer.ready();
  return machineMs();
});
let states: StateChange[] = [];
void opening.then((peer) => {
  let last: StateChange['state'] | undefined;
  setInterval(() => {
    const status = peer.status();
    const state = status.catchingUp === undefined ? status.state : 'catching up';
    if (state !== last) states.push({ state, atMs: machineMs() });
    last = state;
  }, lookMs);
});

async function obey(order: FootprintOrder): Promise<unknown> {
  const peer = await opening;
  switch (order.do) {
    case 'started':
      return { calledMs, readyMs: await ready };
    case 'read':
      for (;;) {
        try {
          await peer.get(keyName(0), { timeoutMs: patientMs });
          return machineMs();
        } catch {
          await sleep(lookMs);
        }
      }
    case 'apply':
      while (peer.status().appliedIndex < order.index) await sleep(lookMs);
      return machineMs();
    case 'place': {
      const { commitIndex, appliedIndex } = peer.status();
      return { commitIndex, appliedIndex };
    }
    case 'states': {
      const told = states;
      states = [];
      return told;
    }
    case 'follow':
      return peer.status().role === 'leader' ? peer.transferLeadership() : undefined;
    case 'put':
      return order.inTurns ? putInTurns(peer, order.count) : putTogether(peer, order.count);
    case 'use':
      new SteadyUse(peer, name);
      return undefined;
    case 'usage':
      return usage();
  }
}

function usage(): Usage {
  const { rss, heapUsed, external } = process.memoryUsage();
  const count = (folder: string): number => (fs.existsSync(folder) ? fs.readdirSync(folder).length : 0);
  return { rss, heapUsed, external, descriptors: count('/proc/self/fd'), threads: count('/proc/self/task') };
}
