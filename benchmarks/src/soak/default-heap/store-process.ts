// A peer, or one process of a shared peer. It answers each order when it is done.
import { on } from 'node:events';
import { openPeer, openSharedPeer } from 'coterie';
import { inTurn } from '../../growth/growth-case.js';
import { smallestBudget } from '../workload.js';
import { calls, fill } from './calls.js';

export type Order = 'open' | 'fill' | { readonly call: string; readonly round: number };

process.once('disconnect', () => process.exit());
const orders = on(process, 'message') as AsyncIterable<[Order]>;
const [role, dataDir] = process.argv.slice(2) as [string, string];
const cluster = { id: 'soak', solo: true } as const;
const options = { name: 'a', dataDir, cluster, memoryBytes: smallestBudget, requestTimeoutMs: 60_000 };
const kv = role === 'peer' ? await openPeer(options) : await openSharedPeer(options);

for await (const [order] of orders) {
  if (order === 'open') {
    await kv.ready();
  } else if (order === 'fill') {
    await fill(kv);
    await kv.close();
  } else {
    const { perRound, run, terms } = calls[order.call]!;
    await inTurn(perRound, (n) => run(kv, order.round * perRound + n), terms.pendingCalls);
  }
  process.send!('done');
}
