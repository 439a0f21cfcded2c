import { lowestServedLevel } from '@coterie/kv/commands';
import { freePorts } from '@coterie/examples/free-ports';
import { unpack } from '@coterie/test-support/archive';
import { lacks } from '@coterie/test-support/requirements';
import { inspectDataDir, openPeer } from 'coterie';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { fixture, releases } from '../../coterie/test/released/released-build.mjs';
import { applications, type Application, type ApplicationState } from './applications.js';
import { run, type Running } from './command.js';
import { ready, servedMembers, stop } from './served-members.js';

vi.setConfig({ testTimeout: 180_000 });

const { directory, serve } = servedMembers();
const startApplication = applications();
const patient = { timeout: 60_000, interval: 200 };
const secret = 'the secret of this test, which is long enough';
const certificates = fileURLToPath(new URL('../../transport-ws/test/fixtures/', import.meta.url));
const filesOf = (name: string) => ({
  certFile: `${certificates}${name}.crt`,
  keyFile: `${certificates}${name}.key`,
  caFile: `${certificates}ca.crt`,
});

/** One member of a kind. */
interface Place {
  readonly name: string;
  readonly index: number;
  readonly port: number;
  readonly peers: Readonly<Record<string, string>>;
  readonly discoveryUrl: string;
}

/** A way in which an application opens its members. */
interface Kind {
  readonly size: number;
  readonly voters?: number;
  /** How many members are served. The others stay down. Default: all. */
  readonly served?: number;
  readonly url?: (port: number) => string;
  readonly options: (place: Place) => { readonly cluster: object } & Record<string, unknown>;
  /** The credentials, which no directory stores. */
  readonly credentials?: (name: string) => Record<string, string>;
  /** An operator's command before the crash. */
  readonly prepare?: (urls: readonly string[]) => readonly string[];
}

const secure = (port: number): string => `wss://127.0.0.1:${port}`;
const listed = ({ port, peers }: Place) => ({ listen: { port }, cluster: { peers } });
const joined = ({ index, port, peers, name }: Place) => ({
  listen: { port },
  zone: `zone-${name}`,
  cluster: { peers: index === 0 ? { n1: peers['n1'] } : undefined, join: Object.values(peers) },
});
const discovered = ({ port, discoveryUrl }: Place) => ({ listen: { port }, discoveryUrl, cluster: { expect: 3 } });

const kinds: Record<string, Kind> = {
  solo: { size: 1, options: () => ({ cluster: { solo: true } }) },
  'solo with a zone': { size: 1, options: () => ({ cluster: { solo: true }, zone: 'west' }) },
  'solo and shared': { size: 1, options: () => ({ cluster: { solo: true }, shared: true }) },
  'solo at level 9': { size: 1, options: () => ({ cluster: { solo: true }, featureLevelMax: 9 }) },
  'one with a listener': { size: 1, options: listed },
  static: { size: 3, options: listed },
  'static at level 9': { size: 3, options: (place) => ({ ...listed(place), featureLevelMax: 9 }) },
  'static with a secret': {
    size: 3,
    options: ({ port, peers }) => ({ listen: { port }, cluster: { peers, secret } }),
    credentials: () => ({ COTERIE_SECRET: secret }),
  },
  "shared with tls: 'secret'": {
    size: 3,
    url: secure,
    options: ({ port, peers }) => ({ listen: { port, tls: 'secret' }, cluster: { peers, secret }, shared: true }),
    credentials: () => ({ COTERIE_SECRET: secret, COTERIE_TLS: 'secret' }),
  },
  'static with certificates': {
    size: 3,
    url: secure,
    options: ({ name, port, peers }) => ({ listen: { port, tls: filesOf(name) }, cluster: { peers } }),
    credentials: (name) => {
      const { certFile, keyFile, caFile } = filesOf(name);
      return { COTERIE_CERT_FILE: certFile, COTERIE_KEY_FILE: keyFile, COTERIE_CA_FILE: caFile };
    },
  },
  "on the application's server": {
    size: 3,
    url: (port) => `ws://127.0.0.1:${port}/coterie`,
    options: ({ port, peers }) => ({ listen: { port }, cluster: { peers, secret }, path: '/coterie' }),
    credentials: () => ({ COTERIE_SECRET: secret }),
  },
  joined: { size: 3, options: joined },
  'joined, with a learner': { size: 3, voters: 2, options: (at) => ({ ...joined(at), learner: at.index === 2 }) },
  'static, with an address that an operator has set': {
    size: 3,
    options: listed,
    prepare: (urls) => ['members', 'update', 'n2', `${urls[1]}/`],
  },
  'discovered, with a member down': {
    size: 3,
    served: 2,
    options: (place) => ({ ...discovered(place), autopilot: { deadAfterMs: 600_000 } }),
  },
  "with autopilot's spare learner": {
    size: 4,
    voters: 3,
    options: (place) => ({ ...joined(place), autopilot: { voters: 3 } }),
  },
};

/** A member opens its port only once the operator has said how it is secured. */
const credentialsOf = ({ credentials, size }: Kind, name: string, flags: string) =>
  credentials?.(name) ?? (size > 1 || flags.includes('--listen') ? { COTERIE_INSECURE: 'true' } : undefined);

/** The flags that must change nothing that is stored. */
const flagSets: Record<string, (port: number) => string> = {
  'no flags': () => '',
  '--listen and --thread': (port) => `--listen 127.0.0.1:${port} --thread`,
};

/** The members as the directory records them. Any rewritten record also raises the version in `IDENTITY`. */
async function storedIn(dataDir: string) {
  const { members } = await inspectDataDir({ dataDir });
  return { members, identity: fs.readFileSync(path.join(dataDir, 'IDENTITY'), 'latin1') };
}

async function command(dataDir: string, ...args: string[]): Promise<string> {
  const { code, out, err } = await run({}, [...args, '--data-dir', dataDir, '--timeout', '60s']);
  expect({ code, err }).toEqual({ code: 0, err: '' });
  return out;
}

/** Waits until all applications see the same final state. */
async function settled(all: readonly Application[], { size, voters = size }: Kind): Promise<ApplicationState> {
  return vi.waitFor(async () => {
    const [first, ...others] = await Promise.all(all.map((each) => each.state()));
    expect(first!.featureLevel).toBeGreaterThanOrEqual(9);
    expect([first!.members.length, first!.members.filter(({ voter }) => voter).length]).toEqual([size, voters]);
    for (const other of others) expect(other).toEqual(first);
    return first!;
  }, patient);
}

async function deploy(kind: Kind) {
  const [discoveryPort = 0, ...ports] = await freePorts(kind.size + 1);
  const discoveryUrl = `ws://127.0.0.1:${discoveryPort}`;
  const cluster = { id: 'discovery', peers: { d: discoveryUrl } };
  const service = await openPeer({ name: 'd', dataDir: ':memory:', listen: { port: discoveryPort }, cluster });
  onTestFinished(() => service.close());
  const urls = ports.map(kind.url ?? ((port) => `ws://127.0.0.1:${port}`));
  const peers = Object.fromEntries(urls.map((url, index) => [`n${index + 1}`, url]));
  const members = ports.map((port, index) => ({ name: `n${index + 1}`, index, port, dataDir: directory() }));
  const start = (): Application[] =>
    members.map(({ dataDir, ...member }) => {
      const options = kind.options({ ...member, peers, discoveryUrl });
      return startApplication({ ...options, name: member.name, dataDir, cluster: { ...options.cluster, id: 'shop' } });
    });
  // With `join`, the first member needs a directory that has bootstrapped.
  if ('join' in kind.options({ ...members[0]!, peers, discoveryUrl }).cluster) {
    const [{ dataDir, port }] = members as [(typeof members)[number]];
    const alone = { id: 'shop', peers: { n1: urls[0]! } };
    await (await openPeer({ name: 'n1', dataDir, listen: { port }, cluster: alone, featureLevelMax: 9 })).close();
  }
  const running = start();
  await settled(running, kind);
  if (kind.prepare !== undefined) {
    const prepared = await run({ COTERIE_URLS: urls.join(), COTERIE_CLUSTER: 'shop' }, kind.prepare(urls));
    expect(prepared).toMatchObject({ code: 0 });
  }
  // Members rewrite their records within a few heartbeats of their start.
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  const state = await settled(running, kind);
  await Promise.all(running.map((each) => each.crash()));
  return { members, state, start };
}

/** Leaves time for the leader's periodic tasks, which would promote learners and raise the level. */
async function useAndStop(dataDir: string, served: readonly Running[], value: string): Promise<number> {
  await Promise.all(served.map(ready));
  await command(dataDir, 'put', 'k', value);
  await new Promise((resolve) => setTimeout(resolve, 1_500));
  const { featureLevel } = JSON.parse(await command(dataDir, 'status', '--json')) as { featureLevel: number };
  expect(await Promise.all(served.map(stop))).toEqual(served.map(() => 0));
  return featureLevel;
}

describe.skipIf(lacks('signals'))('serve --data-dir', () => {
  test.each(Object.entries(kinds))('%s: the application starts as before', async (_, kind) => {
    const { members, state, start } = await deploy(kind);
    const stored = () => Promise.all(members.map(({ dataDir }) => storedIn(dataDir)));
    const hasSocket = (): boolean[] => members.map(({ dataDir }) => fs.existsSync(path.join(dataDir, 'SOCKET')));
    const before = { stored: await stored(), hasSocket: hasSocket() };
    for (const [value, flags] of Object.entries(flagSets)) {
      const served = members
        .slice(0, kind.served)
        .map(({ name, dataDir, port }) =>
          serve(`--data-dir ${dataDir} ${flags(port)}`, credentialsOf(kind, name, flags(port))),
        );
      expect(await useAndStop(members[0]!.dataDir, served, `with ${value}`), value).toBe(state.featureLevel);
      expect({ stored: await stored(), hasSocket: hasSocket() }, value).toEqual(before);
    }
    expect(await settled(start(), kind)).toEqual({ ...state, value: 'with --listen and --thread' });
  });

  test('--listen on another port keeps the address, and --advertise, --zone and --feature-level-max win', async () => {
    const held: Kind = { size: 1, options: (place) => ({ ...joined(place), featureLevelMax: 9 }) };
    const { members, state } = await deploy(held);
    const { dataDir } = members[0]!;
    const [port] = await freePorts(1);
    const url = `ws://127.0.0.1:${port}`;
    const statusWith = async (flags: string): Promise<unknown> => {
      const served = serve(`--data-dir ${dataDir} --insecure ${flags}`);
      await ready(served);
      await new Promise((resolve) => setTimeout(resolve, 1_500));
      const { out } = await run({ COTERIE_URLS: url, COTERIE_CLUSTER: 'shop' }, ['status', '--json']);
      await stop(served);
      return JSON.parse(out);
    };
    expect(await statusWith(`--listen ${port}`)).toMatchObject(state);
    const moved = { featureLevel: 10, members: [{ url, zone: 'zone-n1' }] };
    expect(await statusWith(`--advertise ${url} --feature-level-max 10`)).toMatchObject(moved);
    expect(await statusWith('--zone west')).toMatchObject({ members: [{ url, zone: 'west' }] });
    // Without credentials it opens no port, but keeps its address.
    await useAndStop(dataDir, [serve(`--data-dir ${dataDir} --zone east`)], 'v');
    expect((await storedIn(dataDir)).members).toMatchObject([{ url }]);
  });

  test.each([
    ['--autopilot', 3],
    ['--voters 2', 2],
  ])('%s lets it change the voters', async (flags, voters) => {
    const { members } = await deploy({
      size: 3,
      voters: 1,
      options: (at) => ({ ...joined(at), autopilot: { voters: 1 } }),
    });
    await Promise.all(members.map(({ dataDir }) => ready(serve(`--data-dir ${dataDir} --insecure ${flags}`))));
    await vi.waitFor(async () => {
      const status = JSON.parse(await command(members[0]!.dataDir, 'status', '--json')) as ApplicationState;
      expect(status.members.filter(({ voter }) => voter)).toHaveLength(voters);
    }, patient);
  });

  test('a worker that starts meanwhile attaches, and takes over at the end', async () => {
    const { members, start } = await deploy(kinds['solo and shared']!);
    const { dataDir } = members[0]!;
    const served = serve(`--data-dir ${dataDir}`);
    await ready(served);
    const [worker] = start();
    await command(dataDir, 'put', 'k', 'served');
    expect((await worker!.state()).value).toBe('served');
    expect(await stop(served)).toBe(0);
    await command(dataDir, 'put', 'k', 'hosted');
    expect((await worker!.state()).value).toBe('hosted');
    const second = await serve(`--data-dir ${dataDir}`).ended;
    expect(second).toMatchObject({ code: 4, err: expect.stringContaining('ERR_DATA_DIR_IN_USE') });
  });

  test.each(releases)('a directory of release %s keeps its feature level', async (release) => {
    const { newestFeatureLevel } = JSON.parse(fs.readFileSync(fixture(release, 'manifest.json'), 'utf8'));
    const folder = directory();
    unpack(fixture(release, 'data.br'), folder);
    const dataDir = path.join(folder, 'killed');
    const before = await storedIn(dataDir);
    const served = serve(`--data-dir ${dataDir}`);
    if (newestFeatureLevel < lowestServedLevel)
      expect(await served.ended).toMatchObject({ code: 4, err: expect.stringContaining('ERR_FEATURE_LEVEL') });
    else expect(await useAndStop(dataDir, [served], 'v')).toBe(newestFeatureLevel);
    expect(await storedIn(dataDir)).toEqual(before);
  });

  test.each([false, true])('a command that finds no host names it (shared: %s)', async (shared) => {
    const { members } = await deploy({ size: 1, options: () => ({ cluster: { solo: true }, shared }) });
    const { dataDir } = members[0]!;
    const { err } = await run({}, ['get', 'k', '--data-dir', dataDir, '--timeout', '1s']);
    expect(err).toContain('coterie serve --data-dir');
  });
});
