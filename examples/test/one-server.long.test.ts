import { openPeer, type Peer } from 'coterie';
import express from 'express';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { expect, it } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { installedApart } from './getting-started/apart.js';

/** An application that says hello, and how to end it. */
interface Application {
  readonly server: Server;
  close(): Promise<unknown>;
}

async function withExpress(): Promise<Application> {
  const app = express();
  app.get('/', (_request, response) => void response.send('hello'));
  const server = createServer(app);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { server, close: () => new Promise((resolve) => server.close(resolve)) };
}

/** What is used of it here: it is not there when this is compiled. */
interface Fastify extends Application {
  get(path: string, answer: () => Promise<string>): void;
  listen(options: { readonly port: number; readonly host: string }): Promise<string>;
}

async function withFastify(folder: string): Promise<Application> {
  const fastify = createRequire(import.meta.url)(folder) as () => Fastify;
  const app = fastify();
  app.get('/', () => Promise.resolve('hello'));
  await app.listen({ port: 0, host: '127.0.0.1' });
  return app;
}

const portOf = ({ server }: Application): number => (server.address() as AddressInfo).port;

/** What the application answers to a request and to a WebSocket of its own. */
async function ask(port: number): Promise<readonly [string, string]> {
  const page = await (await fetch(`http://127.0.0.1:${port}/`)).text();
  const socket = new WebSocket(`ws://127.0.0.1:${port}/chat`);
  const [word] = (await once(socket, 'message')) as [Buffer];
  socket.close();
  return [page, word.toString()];
}

async function share(applications: Readonly<Record<string, Application>>): Promise<void> {
  const peers = Object.fromEntries(
    Object.entries(applications).map(([name, each]) => [name, `ws://127.0.0.1:${portOf(each)}/peers`]),
  );
  const open = ([name, { server }]: [string, Application]): Promise<Peer> => {
    new WebSocketServer({ server, path: '/chat' }).on('connection', (socket) => socket.send('welcome to the chat'));
    return openPeer({
      name,
      dataDir: ':memory:',
      listen: { server, path: '/peers' },
      cluster: { id: 'shared', peers, secret: 'the secret of this test' },
    });
  };
  const opened = await Promise.all(Object.entries(applications).map(open));
  const answers = Object.values(applications).map(() => ['hello', 'welcome to the chat']);
  const askAll = () => Promise.all(Object.values(applications).map((each) => ask(portOf(each))));

  await opened[0]!.put('seats/12', 'ann');
  for (const peer of opened) expect(await peer.get('seats/12')).toMatchObject({ value: 'ann' });
  expect(await askAll()).toEqual(answers);
  // The applications outlive their peers, and end by themselves afterwards.
  await Promise.all(opened.map((peer) => peer.close()));
  expect(await askAll()).toEqual(answers);
  await Promise.all(Object.values(applications).map((each) => each.close()));
}

it('a peer, Express and the application’s own ws share one server', async () => {
  await share({ a: await withExpress(), b: await withExpress(), c: await withExpress() });
});

it('a peer, Fastify and ws share one server', { timeout: 300_000 }, async (context) => {
  const folder = installedApart(context, 'fastify', '5.12.10');
  await share({ a: await withFastify(folder), b: await withFastify(folder), c: await withExpress() });
});
