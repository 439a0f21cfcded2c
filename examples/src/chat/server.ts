// One process of a chat. Each room is a channel, so a message reaches the room's users on every process. Browsers send
// with POST, and receive server-sent events.
import { closeOnSignals, CoterieError, openPeer } from 'coterie';
import { once } from 'node:events';
import fs from 'node:fs';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import { BadRequest, readMessage, roomOf, type ChatMessage } from './input.js';

const { NAME = 'a', PORT = '3001', PEERS = `a=ws://127.0.0.1:${PORT}/peers`, DATA = `./data/${NAME}` } = process.env;
const peers = Object.fromEntries(PEERS.split(',').map((peer) => peer.split('=') as [string, string]));
/** A page moves to another of these when its process dies. Behind a load balancer, it would only reconnect. */
const origins = Object.values(peers).map((url) => new URL(url.replace(/^ws/, 'http')).origin);
const page = fs.readFileSync(new URL('../../src/chat/page.html', import.meta.url));
/** A browser that leaves this much unread is disconnected, so that it cannot exhaust the process's memory. */
const unreadBytesMax = 2 ** 20;

const server = http.createServer();
const peer = await openPeer({
  name: NAME,
  dataDir: DATA,
  listen: { server, path: '/peers' },
  advertise: peers[NAME],
  cluster: { id: 'chat', peers, secret: process.env['CLUSTER_SECRET'] },
});
const rooms = peer.namespace('rooms/').withEncoding<ChatMessage>({ value: 'json' });
const streams = new Set<ServerResponse>();

/** Forwards the messages of a room to one browser, until that disconnects. */
async function follow(room: string, response: ServerResponse): Promise<void> {
  const send = (event: object): void => {
    if (response.writableLength > unreadBytesMax) response.destroy();
    // JSON escapes line breaks, so a user's text cannot end this event or begin another.
    else if (!response.writableEnded) response.write(`data: ${JSON.stringify(event)}\n\n`);
  };
  const left = new AbortController();
  streams.add(response);
  response.on('close', () => {
    streams.delete(response);
    left.abort();
  });
  // The listener and onGap can run before subscribe resolves.
  response.setHeader('content-type', 'text/event-stream');
  const subscription = await rooms.subscribe(room, ({ value }) => send({ type: 'message', ...value }), {
    onGap: ({ resumed }) => send({ type: 'gap', resumed }),
    signal: left.signal,
  });
  subscription.signal.addEventListener('abort', () => response.end());
  send({ type: 'joined', server: NAME, origins });
}

async function route(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { origin, host } = request.headers;
  if (origin !== undefined) {
    if (!origins.includes(origin) && origin !== `http://${host}`) throw new BadRequest('the origin is not allowed');
    response.setHeader('access-control-allow-origin', origin);
  }
  const url = new URL(request.url ?? '/', 'http://localhost');
  switch (`${request.method} ${url.pathname}`) {
    case 'GET /':
      response.setHeader('content-type', 'text/html; charset=utf-8').end(page);
      break;
    case 'GET /events':
      await follow(roomOf(url), response);
      break;
    case 'POST /messages':
      await rooms.publish(roomOf(url), await readMessage(request));
      response.writeHead(204).end();
      break;
    case 'GET /rooms': {
      // A room exists while it has a subscriber, so a killed process leaves nothing to clean up.
      const counts = await rooms.subscribers({ all: true });
      response.setHeader('content-type', 'application/json').end(JSON.stringify(counts.map(({ channel }) => channel)));
      break;
    }
    default:
      response.writeHead(404).end();
  }
}

server.on('request', (request, response) => {
  route(request, response).catch((error: unknown) => {
    const reason = error instanceof BadRequest || error instanceof CoterieError ? error.message : 'the request failed';
    if (response.headersSent || response.destroyed) response.destroy();
    else response.writeHead(error instanceof BadRequest ? 400 : 503, { 'content-type': 'text/plain' }).end(reason);
  });
});
server.listen(Number(PORT), '127.0.0.1');
await once(server, 'listening');
// Event streams never end by themselves, so the server would wait for them.
closeOnSignals([{ close: () => streams.forEach((response) => response.end()) }, server, peer]);
console.log(`${NAME} listens on http://127.0.0.1:${PORT}/`);
