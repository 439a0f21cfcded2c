import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { streamBackup } from '@coterie/client';
import { serveEtcd, type EtcdGateway } from '@coterie/etcd-gateway';
import { freePorts } from '@coterie/examples/free-ports';
import { openStore } from '@coterie/mvcc';
import { gatewayHostOf } from '@coterie/peer/gateway';
import { ClassicLevel } from 'classic-level';
import { expect, onTestFinished, vi } from 'vitest';
import { eventually, Gate } from '../../../client/test/proxied-cluster.js';
import { RawClient } from '../../../etcd-gateway/test/raw-client.js';
// eslint-disable-next-line coterie/package-borders -- no public port can delay the read of a page
import { ClassicPage } from '../../../store/src/level/classic-page.js';
import { connect, openPeer, openSharedPeer, type Kv, type Peer, type PeerOptions } from '../../src/index.js';
import { trySeparateHost } from '../handles/separate-host.js';
import { temporaryFolder } from '../thread/threaded.js';
import type { Handle, Interruption } from './cells.js';
import { gatewayReads } from './gateway-reads.js';
import { hotKey, Model } from './model.js';
import { backupResult, drain, kvReads, localReads, type Read, type Reads } from './reads.js';

interface Interrupt {
  /** Calls `midway` at its critical moment, and fails unless it has taken effect. */
  (midway: () => void): Promise<void>;
  /** Runs while all readers are paused. */
  prepare?: () => Promise<void>;
}

/** A handle on the model's data, and the ways to interrupt its reads. */
export interface World {
  readonly model: Model;
  /** The reads of one more reader. */
  readonly reader: () => Reads | Promise<Reads>;
  readonly interrupts: Partial<Record<Interruption, Interrupt>>;
}

/** The two sides of a shared peer. Either may be that of a release. */
export const currentBuild = { tryHostPeer: trySeparateHost, openSharedPeer };
export type Build = typeof currentBuild;

const id = 'streams';
const secret = 'the secret of the members in this test';
const account = { secret: 'the secret of the reader in this test', roles: { '': 'read' } } as const;
const checkpointBytes = 1_000_000;
const slowDiskMs = 50;
/** No timeout may interrupt a read on a busy machine. */
const requestTimeoutMs = 600_000;
const never = new AbortController().signal;

async function owned<T extends { close(): Promise<void> }>(opening: Promise<T | undefined>): Promise<T> {
  const opened = (await opening)!;
  onTestFinished(() => opened.close());
  return opened;
}

export async function openWorld(handle: Handle, interruption: Interruption, build: Build): Promise<World> {
  const model = new Model();
  if (handle === 'store') {
    const dir = temporaryFolder();
    const first = await owned(openStore({ dir }));
    await model.fill(first);
    await first.close();
    const store = await owned(openStore({ dir }));
    const interrupts = { close: closing(store), compaction: compacting(store, model) };
    return { model, reader: () => localReads(store, model), interrupts };
  }
  const local = handle === 'peer' || handle === 'thread';
  const follows = interruption === 'snapshot install' || (local && interruption === 'lost connection');
  const open = (options: Member['options']): Promise<Peer | undefined> =>
    handle === 'shared peer'
      ? build.tryHostPeer(options, never)
      : openPeer({ ...options, thread: handle === 'thread' });
  const member = await (follows ? openLearner : openOnlyVoter)(model, open, build);
  const { reader, interrupts } = await (local ? ownHandle : remoteHandles[handle])(member, model, build);
  return { model, reader, interrupts: { ...member.interrupts, ...interrupts } };
}

// ------------------------------------------------------------------------------------------ the member that is read

interface Member {
  readonly peer: Peer;
  readonly options: PeerOptions & { readonly dataDir: string };
  readonly port: number;
  readonly interrupts: World['interrupts'];
}
type OpenMember = (options: Member['options']) => Promise<Peer | undefined>;

/** The member is restarted after the writes, so that its caches are empty. */
async function openOnlyVoter(model: Model, open: OpenMember, build: Build): Promise<Member> {
  const [port] = (await freePorts(1)) as [number];
  const options = {
    ...{ name: 'read', dataDir: temporaryFolder(), requestTimeoutMs, listen: { port } },
    ...{ cluster: { id, secret, peers: { read: `ws://127.0.0.1:${port}` } }, clients: { account } },
  };
  const first = await owned(build.tryHostPeer(options, never));
  await model.fill(first);
  await first.close();
  const peer = await owned(open(options));
  await peer.ready();
  return { peer, options, port, interrupts: { compaction: compacting(peer, model) } };
}

/** Only the learner has the client's account, so the client cannot move to the leader. */
async function openLearner(model: Model, open: OpenMember): Promise<Member> {
  const [leaderPort, port] = (await freePorts(2)) as [number, number];
  const gates = [await Gate.to(leaderPort), await Gate.to(port)] as const;
  const leader = await owned(
    openPeer({
      ...{ name: 'leader', listen: { port: leaderPort }, cluster: { id, secret, peers: { leader: gates[0].url } } },
      ...{ dataDir: temporaryFolder(), heartbeatMs: 20 },
      limits: { checkpointBytes, trailingEntries: 1, trailingBytes: 1, heldLogBytes: 1 },
    }),
  );
  const options = {
    ...{ name: 'read', dataDir: temporaryFolder(), requestTimeoutMs, listen: { port }, advertise: gates[1].url },
    ...{ cluster: { id, secret, join: [gates[0].url], learner: true }, clients: { account } },
  };
  await model.fill(leader);
  const peer = await owned(open(options));
  await peer.ready();
  const partition = async (): Promise<void> => {
    for (const gate of gates) gate.cut();
    await model.change(leader);
  };
  const catchUp = async (): Promise<void> => {
    expect(peer.status().revision).toBeLessThan(model.latest);
    for (const gate of gates) gate.heal();
    await peer.get(hotKey, { consistency: 'serializable', minRevision: model.latest });
  };
  const lose: Interrupt = (midway) => partition().then(midway).then(catchUp);
  const install: Interrupt = async (midway) => {
    const before = await installedSnapshots(peer);
    await catchUp();
    midway();
    expect(await installedSnapshots(peer)).toBeGreaterThan(before);
  };
  install.prepare = () => partition().then(() => releaseLog(leader));
  return { peer, options, port, interrupts: { 'lost connection': lose, 'snapshot install': install } };
}

/** Makes the leader discard the log that it has now. The transactions fail, so they change no key. */
async function releaseLog(leader: Peer): Promise<void> {
  const success = [leader.op.put('-', 'x'.repeat(checkpointBytes))];
  const checkpoints = async (): Promise<number> => (await leader.diagnostics()).store.checkpoints;
  // The log is kept back to the previous checkpoint. A member that has joined by a snapshot holds that much more.
  for (let round = 0; round < 7; round++) {
    const before = await checkpoints();
    await leader.txn({ compare: [leader.cmp.version(hotKey, '==', 0)], success });
    await eventually(async () => expect(await checkpoints()).toBeGreaterThan(before));
  }
}

async function installedSnapshots(peer: Peer): Promise<number> {
  const metric = (await peer.metrics()).metrics['coterie_snapshots_total'];
  if (metric?.type !== 'counter') return 0;
  return metric.samples.find(({ labels }) => labels['result'] === 'installed')?.value ?? 0;
}

// ---------------------------------------------------------------------------------------------------------- handles

type OpenHandle = (member: Member, model: Model, build: Build) => Promise<Omit<World, 'model'>>;

const ownHandle: OpenHandle = ({ peer }, model) =>
  Promise.resolve({ reader: () => localReads(peer, model), interrupts: { close: stopping(peer) } });

const remoteHandles: Record<'client' | 'shared peer' | 'gateway', OpenHandle> = {
  client: async ({ peer, options, port }, model) => {
    const lose = losing((socket) => socket.localPort === port);
    const urls = [`ws://127.0.0.1:${port}`];
    const times = { requestTimeoutMs, dialTimeoutMs: requestTimeoutMs, keepAliveMs: requestTimeoutMs };
    const client = await owned(connect({ ...times, urls, name: 'account', cluster: { id, secret: account.secret } }));
    const backup: Read = async (step) =>
      backupResult(await drain(streamBackup(client, { consistency: 'linearizable', signal: never }), step), model);
    const takeover: Interrupt = async (midway) => {
      await stopping(peer)(midway);
      await owned(openPeer(options));
    };
    // A read that resumes must stay at its revision.
    takeover.prepare = lose.prepare = () => model.change(peer);
    const interrupts = { close: closing(client), takeover, 'lost connection': lose };
    return { reader: () => ({ ...kvReads(client, model), backup }), interrupts };
  },

  'shared peer': async ({ peer, options }, model, build) => {
    const lose = losing((socket) => socket.localPort === undefined);
    const shared = await owned(build.openSharedPeer(options));
    const takeover: Interrupt = async (midway) => {
      expect(shared.peer).toBeUndefined();
      await stopping(peer)(midway);
      await eventually(() => expect(shared.peer).toBeDefined());
    };
    // A read that resumes must stay at its revision.
    takeover.prepare = lose.prepare = () => model.change(peer);
    const interrupts = { close: closing(shared), takeover, 'lost connection': lose };
    return { reader: () => localReads(shared, model), interrupts };
  },

  gateway: ({ peer }, model) => {
    const gateways: EtcdGateway[] = [];
    // One for each reader, because a gateway sends only two snapshots at a time.
    const reader = async (): Promise<Reads> => {
      const gateway = await owned(serveEtcd(peer, { port: 0, open: true }));
      gateways.push(gateway);
      return gatewayReads(new RawClient(gateway.port).session, model);
    };
    const close = closing({ close: () => Promise.all(gateways.map((gateway) => gateway.close())) });
    const lose = losing((socket) => gateways.some(({ port }) => port === socket.localPort));
    return Promise.resolve({ reader, interrupts: { close, takeover: stopping(peer), 'lost connection': lose } });
  },
};

// ---------------------------------------------------------------------------------------------------- interruptions

/** Delays this thread's reads of keys and pages from the disk, so that an interruption finds them in progress. */
export function slowDownDisk(until: Promise<void>): void {
  const delay = (prototype: object, name: string): void => {
    const methods = prototype as Record<string, (...args: unknown[]) => Promise<unknown>>;
    const read = methods[name]!;
    const spy = vi.spyOn(methods, name).mockImplementation(async function (this: unknown, ...args) {
      const values = await read.apply(this, args);
      await Promise.race([setTimeout(slowDiskMs), until.then(() => setTimeout(1))]);
      return values;
    });
    onTestFinished(() => spy.mockRestore());
  };
  delay(ClassicLevel.prototype, '_getMany');
  delay(ClassicPage.prototype, 'read');
}

function closing(handle: { close(): Promise<unknown> }): Interrupt {
  return async (midway) => {
    const closed = handle.close();
    setImmediate(midway);
    await closed;
  };
}

/** Midway, the state machine has stopped and the local socket is still open. The end of a watch shows that. */
function stopping(peer: Peer): Interrupt {
  return async (midway) => {
    const flags = { prev: false, initial: false, progress: false, overflow: 'resume' } as const;
    const watch = gatewayHostOf(peer).engine.watch({ ...flags, id: 2 ** 40, ranges: [{ start: '~' }] });
    await watch.next();
    await Promise.all([watch.next().then(midway, midway), peer.close()]);
  };
}

function compacting(kv: Kv, model: Model): Interrupt {
  return async (midway) => {
    await model.change(kv);
    model.compacted = model.latest;
    const deleted = kv.compact(model.latest, { physical: true });
    // Writes apply in order, so the compaction has been applied, but its files are not deleted yet.
    await Promise.all([deleted, kv.delete('-').then(midway)]);
    await expect(kv.get(hotKey, { revision: model.filled })).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
  };
}

/** Destroys the matching connections that this process accepts from now on. A proxy cannot front the local socket. */
function losing(matches: (socket: Socket) => boolean): Interrupt {
  const sockets: Socket[] = [];
  const accepted = (message: unknown): void => {
    const { socket } = message as { readonly socket: Socket };
    if (matches(socket)) sockets.push(socket);
  };
  subscribe('net.server.socket', accepted);
  onTestFinished(() => void unsubscribe('net.server.socket', accepted));
  return async (midway) => {
    await eventually(() => expect(sockets.some(({ destroyed }) => !destroyed)).toBe(true));
    const open = sockets.filter(({ destroyed }) => !destroyed);
    const closed = open.map((socket) => new Promise((resolve) => socket.destroy().once('close', resolve)));
    midway();
    await Promise.all(closed);
  };
}
