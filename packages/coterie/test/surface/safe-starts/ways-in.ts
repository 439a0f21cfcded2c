// The calls that start something, each with complete options and the settings on which its safety depends.
import { connect } from '@coterie/client';
import { fastifyCoterie } from '@coterie/integrations/fastify';
import { openStore } from '@coterie/mvcc';
import { openPeer } from '@coterie/peer';
import { openSharedPeer } from '@coterie/shared-peer';
import { openStateMachine } from '@coterie/state-machine';
import { WsTransport, type Streams } from '@coterie/transport-ws';
import fastify from 'fastify';
import { once } from 'node:events';
import type http from 'node:http';
import net from 'node:net';
import { End } from '../../../../transport-ws/test/ends.js';
import { certificateFiles, certificates, clusterId } from './checks.js';
import { accountSecret, secret, type Options } from './mistakes.js';

/** What a test provides. All ports are on loopback. */
export interface Place {
  readonly dir: string;
  /** A free port. */
  readonly port: number;
  /** The application's servers, which listen. The second asks its visitors for certificates. */
  readonly plain: http.Server;
  readonly secure: http.Server;
}

export interface Started {
  close(): Promise<unknown>;
}

export interface SetUp {
  readonly title: string;
  readonly start: (options: never) => Promise<Started>;
  readonly options: (place: Place) => Options;
  /** If one of these is omitted, the start is refused or still safe. */
  readonly needed: readonly string[];
  /** The others are a complete configuration without these, such as a secret without a CA, so they may be omitted. */
  readonly optional?: readonly string[];
  /** Where a secret may land by mistake. */
  readonly nearSecrets?: readonly string[];
}

const name = 'n1';
const path = '/peers';
export const portOf = (server: http.Server): number => (server.address() as net.AddressInfo).port;

/** Streams never count as loopback, so they stand for a public interface. */
function streamsAt(port: number): Streams {
  return {
    dial: () => Promise.reject(new Error('there is no other member')),
    listen: async (accept) => {
      const server = net.createServer(accept).listen(port, '127.0.0.1');
      await once(server, 'listening');
      return server;
    },
  };
}

async function startTransport(options: never): Promise<Started> {
  const transport = new WsTransport(options);
  await transport.start({ ...new End(1).handler, clusterId });
  return transport;
}

function startMachine(options: Options): Promise<Started> {
  const machine = { apply: () => undefined, snapshot: () => new Uint8Array(), restore: () => undefined };
  return openStateMachine({ ...options, ...machine } as never);
}

/** The module for NestJS passes its options through the same function as this plugin. */
const asPlugin = (source: 'sharedPeer' | 'client') => async (options: never) => {
  const app = fastify();
  await app.register(fastifyCoterie, { [source]: options });
  return app;
};

function member(dataDir: string, url: string, listen: Options, cluster: Options = {}): Options {
  return { name, dataDir, listen, cluster: { id: clusterId, peers: { [name]: url }, ...cluster }, logger: false };
}

const below = (parent: string, object: object): string[] => Object.keys(object).map((key) => `${parent}.${key}`);

type Part = Omit<SetUp, 'start'>;

const onOwnPort: Part[] = [
  {
    title: 'with a secret on loopback',
    options: ({ dir, port }) => member(dir, `ws://127.0.0.1:${port}`, { port }, { secret }),
    needed: [],
    optional: ['cluster.secret'],
  },
  {
    title: "with two secrets and tls 'secret'",
    options: ({ dir, port }) =>
      member(dir, `wss://127.0.0.1:${port}`, { port, tls: 'secret' }, { secret: [secret, `${secret}-old`] }),
    needed: ['cluster.secret', 'listen.tls'],
    nearSecrets: ['listen.tls'],
  },
  {
    title: 'with a secret and certificate files',
    options: ({ dir, port }) => member(dir, `wss://127.0.0.1:${port}`, { port, tls: certificateFiles }, { secret }),
    needed: ['cluster.secret', ...below('listen.tls', certificateFiles)],
    nearSecrets: ['listen.tls.keyFile'],
  },
  {
    title: 'with certificates beyond loopback',
    options: ({ dir, port }) => member(dir, 'wss://n1', { streams: streamsAt(port), tls: certificates }),
    needed: ['listen.tls', ...below('listen.tls', certificates)],
  },
];

const onServer: Part[] = [
  {
    title: "with a secret on the application's server",
    options: ({ dir, plain }) =>
      member(dir, `ws://127.0.0.1:${portOf(plain)}${path}`, { server: plain, path }, { secret }),
    needed: ['cluster.secret'],
  },
  {
    title: "with certificates on the application's server",
    options: ({ dir, secure }) =>
      member(dir, `wss://127.0.0.1:${portOf(secure)}${path}`, { server: secure, path, tls: certificates }),
    needed: ['listen.tls', ...below('listen.tls', certificates)],
  },
];

const withAccounts: Part = {
  title: 'with accounts',
  options: ({ dir, port }) => ({
    ...member(dir, `ws://127.0.0.1:${port}`, { port }, { secret }),
    clients: { billing: { secret: accountSecret, roles: { billing: 'write' } } },
  }),
  needed: ['cluster.secret', 'clients.billing.secret', 'clients.billing.roles'],
  optional: ['clients'],
  nearSecrets: [
    'clients',
    'clients.billing',
    'clients.billing.roles',
    'clients.billing.roles.secret',
    'clients.billing.allow',
    'clients.billing.manage',
  ],
};

const ofTransport: Part[] = [
  {
    title: 'with a secret on loopback',
    options: ({ port }) => ({ listen: { port }, secrets: [secret] }),
    needed: [],
    optional: ['secrets'],
  },
  {
    title: 'with certificates beyond loopback',
    options: ({ port }) => ({
      listen: { streams: streamsAt(port), tls: { ...certificateFiles, requestCert: true } },
      tls: certificateFiles,
      checkNames: true,
    }),
    needed: ['checkNames', 'tls', 'listen.tls', 'listen.tls.requestCert', ...below('listen.tls', certificateFiles)],
    optional: ['tls.caFile'],
    nearSecrets: ['tls', 'listen.tls', 'tls.keyFile'],
  },
  {
    title: "with a secret on the application's server",
    options: ({ plain }) => ({ listen: { server: plain, path }, secrets: [secret] }),
    needed: ['secrets'],
    nearSecrets: ['secrets'],
  },
  {
    title: "with certificates on the application's server",
    options: ({ secure }) => ({ listen: { server: secure, path }, tls: certificates, checkNames: true }),
    needed: ['checkNames', 'tls', ...below('tls', certificates)],
  },
];

const each = (way: string, start: SetUp['start'], parts: readonly Part[]): SetUp[] =>
  parts.map((part) => ({ ...part, title: `${way} ${part.title}`, start }));

/** These are safe if they reject a caller without credentials. */
export const listeners: readonly SetUp[] = [
  ...each('openPeer', openPeer, [...onOwnPort, ...onServer, withAccounts]),
  ...each('openSharedPeer', openSharedPeer, [...onOwnPort, withAccounts]),
  ...each('the Fastify plugin', asPlugin('sharedPeer'), [withAccounts]),
  ...each('openStateMachine', startMachine, [...onOwnPort, ...onServer]),
  ...each('WsTransport', startTransport, ofTransport),
];

/** These lack credentials. Only `true` for one of their `needed` settings lets them start. */
export const unprotected: readonly SetUp[] = [
  ...Object.entries({ openPeer, openStateMachine: startMachine }).map(([title, start]) => ({
    title: `${title} that is insecure`,
    start,
    options: ({ dir, plain }: Place) =>
      member(dir, `ws://127.0.0.1:${portOf(plain)}${path}`, { server: plain, path }, { insecure: true }),
    needed: ['cluster.insecure'],
  })),
  {
    title: 'openPeer that is insecure with accounts',
    start: openPeer,
    options: (place) => ({
      ...withAccounts.options(place),
      ...member(place.dir, `ws://127.0.0.1:${place.port}`, { port: place.port }, { insecure: true }),
    }),
    needed: ['cluster.insecure'],
  },
  ...['insecure', 'lenient'].map((permission) => ({
    title: `WsTransport that is ${permission}`,
    start: startTransport,
    options: ({ plain }: Place) => ({ listen: { server: plain, path }, [permission]: true }),
    needed: [permission],
  })),
];

function client(port: number, tls: unknown): Options {
  return { urls: [`wss://127.0.0.1:${port}`], cluster: { id: clusterId, secret }, tls, lazy: true, logger: false };
}

const ofClient: Part[] = [
  {
    title: "with tls 'secret'",
    options: ({ port }) => client(port, 'secret'),
    needed: ['cluster.secret'],
    optional: ['tls'],
    nearSecrets: ['tls'],
  },
  {
    title: 'with certificate files',
    options: ({ port }) => client(port, certificateFiles),
    needed: [],
    optional: ['cluster.secret', ...below('tls', certificateFiles)],
    nearSecrets: ['tls.keyFile'],
  },
];

/** A client protects nothing but itself, so none of these may start with a mistake. */
export const clients: readonly SetUp[] = [
  ...each('connect', connect, ofClient),
  ...each('the Fastify plugin', asPlugin('client'), ofClient),
];

const solo: Part = {
  title: 'alone',
  options: ({ dir }) => ({ name, dataDir: dir, cluster: { id: clusterId, solo: true }, logger: false }),
  needed: ['dataDir'],
};

/** These are safe if they store their data in the directory. */
export const stores: readonly SetUp[] = [
  ...each('openPeer', openPeer, [solo]),
  ...each('openSharedPeer', openSharedPeer, [solo]),
  ...each('the Fastify plugin', asPlugin('sharedPeer'), [solo]),
  ...each('openStateMachine', startMachine, [{ ...onOwnPort[0]!, needed: ['dataDir'], optional: [] }]),
  {
    title: 'openStore',
    start: openStore,
    options: ({ dir }) => ({ dir, durability: 'fsync', logger: false }),
    needed: ['dir'],
    // Its default is the safest value.
    optional: ['durability'],
  },
];
