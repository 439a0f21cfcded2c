// A process of the costs suite: a peer, or the host or a worker of a shared peer.
import type * as Coterie from 'coterie';
import type * as Sessions from 'coterie/express-session';
import { obeyOrders } from '../groups/deployed-process.js';
import { randomValues } from '../load/put-load.js';
import { Callers } from './callers.js';
import { callKinds, type CallName } from './calls.js';
import type { Place } from './cases.js';
import { importEntry, soloPeer, type ProcessOptions } from './open-build.js';
import { ProcessMeter, writtenBytes, type Counter } from './process-meter.js';

/** A request to the process. */
export type Order =
  | { readonly type: 'open'; readonly place: Place }
  | { readonly type: 'prepare'; readonly call: CallName }
  | { readonly type: 'run'; readonly calls: number; readonly callers: number }
  | { readonly type: 'count'; readonly counter: Counter }
  | { readonly type: 'read' | 'rounds' | 'written' | 'close' };

/** What would be a network round trip in a cluster, since the peer opened. */
export interface Rounds {
  readonly commits: number;
  /** Only linearizable reads. */
  readonly reads: number;
}

const given = JSON.parse(process.argv[2] ?? '{}') as ProcessOptions;
const coterie = await importEntry<typeof Coterie>(given, 'index');
const meter = new ProcessMeter();
let kv: Coterie.Peer | Coterie.SharedPeer | undefined;
let callers: Callers | undefined;

async function open(place: Place): Promise<Coterie.Peer | Coterie.SharedPeer> {
  if (place === 'peer') return coterie.openPeer(soloPeer(given));
  const shared = await coterie.openSharedPeer(soloPeer(given));
  await shared.ready();
  if ((shared.peer !== undefined) !== (place === 'host')) throw new Error(`the process did not become the ${place}`);
  return shared;
}

async function prepare(name: CallName): Promise<Callers> {
  const { keys, valueBytes } = given;
  const sessions = (): Promise<typeof Sessions> => importEntry(given, 'express-session');
  const call = await callKinds[name].prepare({ coterie, sessions, kv: kv!, keys, values: randomValues(valueBytes) });
  return new Callers(call, keys);
}

async function rounds(): Promise<Rounds> {
  const { metrics } = await kv!.metrics();
  const total = (name: string, consistency?: string): number => {
    const samples = metrics[name]!.samples.filter(({ labels }) => labels.consistency === consistency);
    return samples.reduce((sum, sample) => sum + ('value' in sample ? sample.value : 0), 0);
  };
  return { commits: total('coterie_commit_index'), reads: total('coterie_reads_total', 'linearizable') };
}

obeyOrders(async (order: Order): Promise<unknown> => {
  switch (order.type) {
    case 'open':
      kv = await open(order.place);
      await kv.ready();
      return;
    case 'prepare':
      callers = await prepare(order.call);
      return;
    case 'run':
      return callers!.run(order.calls, order.callers);
    case 'count':
      meter.start(order.counter);
      return;
    case 'read':
      return meter.read();
    case 'rounds':
      return rounds();
    case 'written':
      return writtenBytes();
    case 'close':
      return kv?.close();
  }
});
