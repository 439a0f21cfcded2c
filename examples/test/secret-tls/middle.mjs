// A machine between the members and their callers, which does not know the secret. Arguments: the members' hosts.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import https from 'node:https';
import net from 'node:net';
import tls from 'node:tls';
import { pack } from 'msgpackr';
import { WebSocketServer } from 'ws';

const hosts = process.argv.slice(2);

// The public parameters from docs/reference/protocol.md.
const psk = Buffer.alloc(32);
const ciphers = 'TLS_AES_128_GCM_SHA256';
const listening = { ciphers, pskCallback: () => psk };
const dialling = { ciphers, pskCallback: () => ({ psk, identity: 'coterie-secret-1' }) };

/**
 * Connects two sockets, and appends both directions to a file.
 *
 * @param {net.Socket} near
 * @param {net.Socket} far
 * @param {string} file
 */
function join(near, far, file) {
  for (const from of [near, far]) {
    const to = from === near ? far : near;
    from.on('data', (chunk) => fs.appendFileSync(file, chunk)).on('error', () => to.destroy());
    from.setNoDelay().pipe(to);
  }
}

const recorders = hosts.map((host, i) =>
  net.createServer((near) => join(near, net.connect(7000, host), 'capture')).listen(7001 + i),
);

const relay = tls
  .createServer(listening, (near) => join(near, tls.connect({ ...dialling, host: hosts[0], port: 7000 }), 'relay'))
  .listen(7010);

// Answers each hello with a well-formed welcome, whose proof is a guess.
const impostor = https.createServer(listening).listen(7011);
new WebSocketServer({ server: impostor })
  .on('headers', (headers, request) => headers.push(`coterie-protocol: ${String(request.headers['coterie-protocol'])}`))
  .on('connection', (ws) => {
    let count = 0;
    ws.on('error', () => undefined).on('message', () => {
      fs.appendFileSync('impostor', `message ${++count}\n`);
      ws.send(pack(['coterie', 2, 1, 'a', Buffer.alloc(0), randomBytes(32)]));
    });
  });

await Promise.all([...recorders, relay, impostor].map((server) => once(server, 'listening')));
console.log('listening');
