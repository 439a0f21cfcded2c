import type { Worker } from 'node:worker_threads';
import { CoterieError } from '@coterie/errors';
import { PeerEngine } from '@coterie/peer/parts';
import { MemoryNetwork } from '@coterie/raft';
import { vi } from 'vitest';
import type { Peer } from '../../src/index.js';
import { createTestCluster } from '../../src/testing/index.js';
import { Site, type Handle, type Kind } from '../handles/handles.js';

/** A handle, and the means to stop its member. */
export interface Scene extends AsyncDisposable {
  readonly kv: Peer;
  /** The name of its member. */
  readonly name: string;
  /** Another member, without which there is no quorum. */
  readonly other: Peer;
  readonly dir: string;
  readonly engine: PeerEngine | undefined;
  readonly worker: Worker | undefined;
  /** Only under autopilot. */
  readonly network?: MemoryNetwork;
  /** Lets time pass. */
  readonly pass: (ms: number) => Promise<void>;
}

export type HandleKind = Exclude<Kind, 'store'> | 'test cluster' | 'peer under autopilot';

/** One scene opens at a time, so that the engines and workers that start meanwhile are its own. */
let opening: Promise<unknown> = Promise.resolve();

export function openScene(kind: HandleKind): Promise<Scene> {
  const opened = opening.then(async () => {
    const start = vi.spyOn(PeerEngine.prototype, 'start');
    const workers: Worker[] = [];
    const onWorker = (worker: Worker): number => workers.push(worker);
    process.on('worker', onWorker);
    try {
      const scene = await sceneOf(kind);
      const engine = (start.mock.contexts as PeerEngine[]).find(({ status }) => status.name === scene.name);
      return { ...scene, engine, worker: workers[0] };
    } finally {
      start.mockRestore();
      process.off('worker', onWorker);
    }
  });
  opening = opened.catch(() => undefined);
  return opened;
}

function sceneOf(kind: HandleKind): Promise<Omit<Scene, 'engine' | 'worker'>> {
  if (kind === 'test cluster') return virtualScene();
  return kind === 'peer under autopilot' ? autopilotScene() : realScene(kind);
}

/** The clients of a slow machine must not time out, and a closing store must not skip a step. */
const patient = { logger: false, requestTimeoutMs: 60_000, closeTimeoutMs: 15_000 };

async function realScene(kind: Exclude<Kind, 'store'>) {
  const site = await Site.of(2);
  const [kv, other] = await Promise.all([site.open(kind, patient), site.other(1, { dataDir: ':memory:' })]);
  return sceneAt(site, kv, other);
}

/** The first member joins the second, because autopilot never drops a member of a static list. */
async function autopilotScene() {
  const site = await Site.of(2);
  const network = new MemoryNetwork();
  const optionsWith = (cluster: object) => ({
    listen: undefined,
    transport: network.transport(),
    cluster: { secret: undefined, ...cluster },
    autopilot: { voters: 1, deadAfterMs: 5_000 },
  });
  const founder = optionsWith({ peers: { [site.names[1]!]: 'memory://founder' } });
  const joiner = { ...optionsWith({ peers: undefined, join: ['memory://founder'] }), advertise: 'memory://joiner' };
  const other = await site.other(1, { ...founder, dataDir: ':memory:' });
  const kv = await site.open('peer', { ...patient, ...joiner });
  await kv.ready();
  return { ...sceneAt(site, kv, other), network };
}

function sceneAt(site: Site, kv: Handle, other: Peer) {
  return {
    kv: kv as unknown as Peer,
    name: site.names[0]!,
    other,
    dir: site.dir,
    pass: (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms)),
    [Symbol.asyncDispose]: () => site[Symbol.asyncDispose](),
  };
}

async function virtualScene() {
  const site = new Site();
  const cluster = site.keep(await createTestCluster({ size: 2 }));
  return {
    kv: cluster.peers[0],
    name: 'a',
    other: cluster.peers[1]!,
    dir: site.dir,
    pass: cluster.advance,
    [Symbol.asyncDispose]: () => site[Symbol.asyncDispose](),
  };
}

/** A way to stop a member. */
export interface Stop {
  /** `failed` includes a removal. With `survives`, the handle stays usable, or may become so again. */
  readonly effect: 'failed' | 'closed' | 'survives';
  readonly handles: readonly HandleKind[];
  /** A code that may take the place of ERR_CLOSED. */
  readonly alsoRejects?: string;
  /** Makes every request block. */
  readonly prepare?: (scene: Scene) => Promise<unknown>;
  /** @param lastly starts the calls that race with the stop */
  readonly run: (scene: Scene, lastly: () => void) => Promise<unknown>;
}

/** Fails a write to the log, while reads are pending behind it. */
async function failLog({ engine, other, pass }: Scene, lastly: () => void): Promise<void> {
  const append = vi.spyOn(engine!.replica!.log, 'append').mockImplementation(() => undefined);
  other.put('last', 'write').catch(() => undefined);
  while (append.mock.calls.length === 0) await pass(10);
  lastly();
  await pass(10);
  const [, done] = append.mock.calls[0]!;
  append.mockRestore();
  done(new CoterieError('ERR_STORAGE', { message: 'the disk has failed' }));
}

async function rebuild(scene: Scene): Promise<void> {
  const { engine, pass } = scene;
  const damaged = engine!.replica!;
  const damage = new CoterieError('ERR_CORRUPT', { message: 'a record is damaged' });
  vi.spyOn(damaged.machine, 'damage', 'get').mockReturnValue(damage);
  await failLog(scene, () => undefined);
  while (engine!.replica === damaged || engine!.status.state !== 'ready') await pass(50);
}

/** Cuts the member off until autopilot has dropped it. It then discards its data, and joins under a new id. */
async function rejoin({ engine, network, other, name, pass }: Scene): Promise<void> {
  const dropped = engine!.replica!;
  network!.setFaults({ loss: 1 });
  while (other.status().members.some((member) => member.name === name)) await pass(50);
  network!.setFaults({ loss: 0 });
  while (engine!.replica === dropped || engine!.status.state !== 'ready') await pass(50);
}

async function remove({ other, name }: Scene, lastly: () => void): Promise<void> {
  lastly();
  await other.members.remove(name);
}

async function endThread({ worker }: Scene, lastly: () => void): Promise<void> {
  lastly();
  await worker!.terminate();
}

const peers = ['peer', 'thread', 'test cluster'] as const;
const outliving = ['client', 'shared host'] as const;

export const stops: Readonly<Record<string, Stop>> = {
  'is removed': { effect: 'failed', handles: peers, run: remove },
  'has a disk error': { effect: 'failed', handles: ['peer', 'test cluster'], run: failLog },
  'loses its thread': { effect: 'failed', handles: ['thread'], run: endThread },
  'loses its quorum, and then its thread': {
    effect: 'failed',
    handles: ['thread'],
    prepare: ({ other }) => other.close(),
    run: endThread,
  },
  closes: { effect: 'closed', handles: peers, run: ({ kv }) => kv.close() },
  leaves: { effect: 'closed', handles: ['peer'], alsoRejects: 'ERR_REMOVED', run: ({ kv }) => kv.leave() },
  'loses its quorum': { effect: 'survives', handles: ['peer'], run: ({ other }) => other.close() },
  rebuilds: { effect: 'survives', handles: ['peer'], run: rebuild },
  rejoins: { effect: 'survives', handles: ['peer under autopilot'], run: rejoin },
  'has a member that is removed': { effect: 'survives', handles: outliving, run: remove },
  'has a member with a disk error': { effect: 'survives', handles: outliving, run: failLog },
};
