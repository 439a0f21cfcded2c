import type * as etcd from 'etcd3';
import { SeededRandom } from '@coterie/raft/testing';
import { isDeletionAtCompaction } from './intended.js';
import type { QueueClient } from './queue-client.js';
import { QueueSteps } from './queue-steps.js';
import { Requests, type ServerState } from './requests.js';
import { lineOf } from './transcript.js';
import { WatchStream, type Watch } from './watch-stream.js';

const steps = 30;
const everything = { key: Buffer.from([0]), range_end: Buffer.from([0]) };

/** The clients of one server. */
export type Clients = readonly [etcd.Etcd3, QueueClient];

/** Runs the random program of a seed on an emptied server. Returns one line per request, with its response. */
export async function runProgram([client, queues]: Clients, seed: number): Promise<string[]> {
  const base = await reset(client);
  const state: ServerState = { base, revision: base, compacted: base, picked: [] };
  const watches = await WatchStream.open(client, state);
  const program = new Program([client, queues], new Requests(new SeededRandom(seed), state), state, watches);
  try {
    for (let step = 0; step < steps; step++) await program.step();
    await program.finish();
  } catch (error) {
    program.lines.push(`aborted: ${String(error)}`);
  } finally {
    watches.close();
  }
  return program.lines;
}

/** Removes all keys, leases and history. Returns the revision, whose only event is a compacted deletion. */
async function reset({ kv, leaseClient }: etcd.Etcd3): Promise<number> {
  for (const { ID } of (await leaseClient.leaseLeases()).leases) await leaseClient.leaseRevoke({ ID });
  await kv.put({ key: Buffer.from('reset') });
  const { revision } = (await kv.deleteRange(everything)).header;
  await kv.compact({ revision, physical: true });
  return Number(revision);
}

class Program {
  readonly lines: string[] = [];
  readonly #client: etcd.Etcd3;
  readonly #requests: Requests;
  readonly #state: ServerState;
  readonly #watches: WatchStream;
  readonly #queues: QueueSteps;

  constructor([client, queues]: Clients, requests: Requests, state: ServerState, watches: WatchStream) {
    this.#client = client;
    this.#requests = requests;
    this.#state = state;
    this.#watches = watches;
    this.#queues = new QueueSteps(client, queues, requests, (...call) => this.#recordCall(...call));
  }

  async step(): Promise<void> {
    const [{ kv, leaseClient: leases }, make] = [this.#client, this.#requests];
    const weighted: [number, () => Promise<unknown>][] = [
      [24, () => this.#call('put', make.put(), (request) => kv.put(request))],
      [18, () => this.#call('range', make.range(), (request) => kv.range(request))],
      [24, () => this.#call('txn', make.txn(), (request) => kv.txn(request))],
      [5, () => this.#call('delete', make.deleteRange(), (request) => kv.deleteRange(request))],
      [3, () => this.#compact()],
      [9, () => this.#call('grant', make.grant(), (request) => this.#grant(request))],
      [3, () => this.#call('revoke', { ID: make.lease() }, (request) => leases.leaseRevoke(request))],
      [2, () => this.#call('keep-alive', { ID: make.lease() }, (request) => this.#keepAlive(request))],
      [3, () => this.#call('ttl', { ID: make.lease(), keys: make.chance(0.7) }, (request) => this.#ttl(request))],
      [1, () => this.#call('leases', {}, () => this.#leases())],
      [6, () => this.#call('watch', make.watch(), async (request) => (await this.#watches.create(request)).created)],
      [2, () => this.#cancel()],
      [10, () => this.#queues.enter()],
      [4, () => this.#queues.act()],
      [2, () => this.#queues.observe()],
      [1, () => this.#queues.unlock()],
    ];
    await make.pick(weighted.flatMap(([weight, step]) => Array.from({ length: weight }, () => step)))();
  }

  /** Records the final state, and what each watch received. */
  async finish(): Promise<void> {
    await this.#call('range', everything, (request) => this.#client.kv.range(request));
    for (const watch of this.#watches.open.reverse()) await this.#watches.cancel(watch);
    for (const watch of this.#watches.watches)
      this.#record('events', watch.request, { events: eventsOf(watch), canceled: watch.canceled });
    this.#record('stray', {}, this.#watches.stray);
  }

  async #call<T>(name: string, request: T, send: (request: T) => Promise<{ header: etcd.IResponseHeader }>) {
    const response = await send(request).catch((error: unknown) => ({ error: (error as Error).message }));
    this.#recordCall(name, request, response);
  }

  #recordCall(name: string, request: unknown, response: object): void {
    const { header } = response as { header?: etcd.IResponseHeader };
    this.#state.revision = Math.max(this.#state.revision, Number(header?.revision ?? 0));
    this.#record(name, request, response);
  }

  #record(name: string, request: unknown, response: unknown): void {
    this.lines.push(`${name} ${lineOf(request, this.#state)} -> ${lineOf(response, this.#state)}`);
  }

  async #compact(): Promise<void> {
    await this.#watches.catchUp();
    // Only an event shows that etcd has replayed a watch's history. Until then, a compaction may or may not cancel it.
    for (const watch of this.#watches.open) {
      if (watch.request.start_revision !== undefined && eventsOf(watch).length === 0) await this.#watches.cancel(watch);
    }
    const revision = this.#requests.revision();
    await this.#call('compact', { revision, physical: this.#requests.chance(0.5) }, async (request) => {
      const response = await this.#client.kv.compact(request);
      this.#state.compacted = revision;
      return response;
    });
  }

  async #cancel(): Promise<void> {
    const open = this.#watches.open.slice(1);
    if (open.length > 0) await this.#watches.cancel(this.#requests.pick(open));
  }

  async #grant(request: etcd.ILeaseGrantRequest): Promise<etcd.ILeaseGrantResponse> {
    const response = await this.#client.leaseClient.leaseGrant(request);
    if (request.ID === '0') this.#state.picked.push(response.ID);
    return response;
  }

  async #keepAlive(request: etcd.ILeaseKeepAliveRequest): Promise<etcd.ILeaseKeepAliveResponse> {
    const stream = await this.#client.leaseClient.leaseKeepAlive();
    return new Promise<etcd.ILeaseKeepAliveResponse>((resolve, reject) => {
      stream.on('data', resolve).on('error', reject).write(request);
    }).finally(() => stream.end());
  }

  /** The remaining time depends on the clock, and the order of the keys is unspecified. */
  async #ttl(request: etcd.ILeaseTimeToLiveRequest): Promise<etcd.ILeaseTimeToLiveResponse> {
    const response = await this.#client.leaseClient.leaseTimeToLive(request);
    const elapsed = Number(response.grantedTTL) - Number(response.TTL);
    const plausible = Number(response.TTL) > 0 && elapsed >= 0 && elapsed < 120;
    const keys = response.keys.toSorted((a, b) => a.compare(b));
    return { ...response, keys, TTL: plausible ? 'nearly all' : response.TTL };
  }

  /** The order of the list is unspecified. */
  async #leases(): Promise<{ header: etcd.IResponseHeader; leases: string[] }> {
    const { header, leases } = await this.#client.leaseClient.leaseLeases();
    return { header, leases: leases.map(({ ID }) => lineOf({ ID }, this.#state)).sort() };
  }
}

function eventsOf(watch: Watch): etcd.IEvent[] {
  return watch.events.filter((event) => !isDeletionAtCompaction(watch, event));
}
