import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpsServer, type Server } from 'node:https';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { PassThrough } from 'node:stream';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { closeCodes } from '../src/wire/hello.js';
import type { WsTransportOptions } from '../src/options.js';
import { WsTransport } from '../src/ws-transport.js';
import { Caller, closeAfterwards, hello, open, pause, quick, until, type End } from './ends.js';

const [secret, other] = ['correct horse battery', 'staple of another sort'];
const file = (name: string): string => fileURLToPath(new URL(`fixtures/${name}`, import.meta.url));
const text = (name: string): string => readFileSync(file(name), 'utf8');

type Options = Partial<WsTransportOptions>;

/** The options of an end that trusts one CA, and presents this certificate also when it dials. */
function certified(name: string, more: Options = {}): Options {
  const tls = { certFile: file(`${name}.crt`), keyFile: file(`${name}.key`), caFile: file('ca.crt') };
  return { listen: { port: 0, tls: { ...tls, requestCert: true } }, tls, checkNames: true, limits: quick, ...more };
}

async function pair(a: Options, b: Options): Promise<readonly [End, End]> {
  const ends = [await open(1, { limits: quick, ...a }), await open(2, { limits: quick, ...b })] as const;
  ends[0].transport.setPeers([ends[1].peer]);
  ends[1].transport.setPeers([ends[0].peer]);
  return ends;
}

async function talk([a, b]: readonly [End, End]): Promise<void> {
  await until('both connect', () => a.state(b) === 'connected' && b.state(a) === 'connected');
  a.beat(b, 1);
  b.beat(a, 2);
  await until('both hear', () => a.beats.length + b.beats.length === 2);
}

/** Checks that neither end connects to the other, and that both report why. */
async function refuse([a, b]: readonly [End, End], why: RegExp): Promise<void> {
  await until('both are told', () => a.unreachable.length > 2 && b.unreachable.length > 2);
  a.beat(b, 1);
  b.beat(a, 2);
  expect([...a.beats, ...b.beats]).toEqual([]);
  expect([a.state(b), b.state(a)]).not.toContain('connected');
  expect([...a.journal.lines, ...b.journal.lines].join('\n')).toMatch(why);
}

describe('a cluster secret', () => {
  it('connects peers that share it, with and without TLS', async () => {
    await talk(await pair({ secrets: [secret] }, { secrets: [secret] }));
    await talk(await pair(certified('n1', { secrets: [secret] }), certified('n2', { secrets: [secret] })));
  });

  it('ignores surrounding white space and a byte order mark', async () => {
    await talk(await pair({ secrets: [`${secret}\n`] }, { secrets: [`\ufeff ${secret} \r\n\r\n`] }));
  });

  it.each([`\ufeff${secret}\r\n`, secret])('refuses %j if it was saved as UTF-16', (text) => {
    const secrets = [Buffer.from(text, 'utf16le').toString()];
    expect(() => new WsTransport({ listen: { port: 0 }, secrets })).toThrow('save its file as UTF-8');
  });

  it('refuses a peer with another secret, or none', async () => {
    await refuse(await pair({ secrets: [secret] }, { secrets: [other] }), /cluster\.secret differs/);
    await refuse(await pair({ secrets: [secret] }, {}), /a proof of cluster\.secret is missing/);
  });

  it('can be rotated: the old and the new one are accepted while both are set', async () => {
    await talk(await pair({ secrets: [secret] }, { secrets: [other, secret] }));
    await talk(await pair({ secrets: [other] }, { secrets: [other, secret] }));
  });

  it('is optional in lenient mode, but a wrong one is refused', async () => {
    const lenient = { secrets: [secret], lenient: true };
    await talk(await pair(lenient, {}));
    await talk(await pair(lenient, lenient));
    await talk(await pair(lenient, { secrets: [secret] }));
    await refuse(await pair(lenient, { secrets: [other], lenient: true }), /cluster\.secret differs/);
  });

  it('refuses a caller of protocol version 1, which cannot authenticate', async () => {
    const end = await open(1, { secrets: [secret] });
    const friend = { id: 7, name: 'friend' };
    end.transport.setPeers([{ ...friend, address: 'ws://127.0.0.1:9' }]);
    const caller = await new Caller(end.transport.address ?? '').open();
    caller.ws.send(hello(friend, end));
    expect(await caller.closed).toMatchObject({ code: closeCodes.notAdmitted });
    expect(caller.messages).toEqual([]);
  });

  it('is never transmitted, and a handshake replayed on another connection is refused', async () => {
    const [a, b] = [await open(1, { secrets: [secret] }), await open(2, { secrets: [secret] })];
    const tap = await wiretap(b.port);
    a.transport.setPeers([{ ...b.peer, address: `ws://127.0.0.1:${tap.port}` }]);
    b.transport.setPeers([{ ...a.peer, address: 'ws://127.0.0.1:9' }]);
    await until('a is through', () => a.state(b) === 'connected');
    const said = Buffer.concat(tap.heard);
    expect(said.includes(secret)).toBe(false);
    // Replays the same bytes. The listener has chosen another nonce.
    const again = connect(b.port, '127.0.0.1');
    again.on('error', () => undefined).resume();
    again.write(said);
    await until('it is hung up', () => again.closed);
    expect(b.journal.lines.join('\n')).toContain('cluster.secret differs');
    expect(a.state(b)).toBe('connected');
  });

  it('does not authenticate through a man in the middle that terminates TLS', async () => {
    const ends = [1, 2].map((id) => open(id, { ...certified(`n${id}`, { secrets: [secret] }) }));
    const [a, b] = [await ends[0]!, await ends[1]!];
    const relay = await relayWith(b.port);
    a.transport.setPeers([{ ...b.peer, address: `wss://127.0.0.1:${relay}` }]);
    b.transport.setPeers([{ ...a.peer, address: 'wss://127.0.0.1:9' }]);
    await until('a is refused', () => a.unreachable.length > 1);
    expect(a.state(b)).not.toBe('connected');
    expect(b.journal.lines.join('\n')).toMatch(/cluster\.secret differs/);
  });
});

describe('certificates', () => {
  it('connect peers if they come from the trusted CA and name those peers', async () => {
    await talk(await pair(certified('n1'), certified('n2')));
  });

  it.each([
    ['come from an untrusted CA', 'n2-foreign', /self-signed|UNABLE_TO_VERIFY|unable to verify|CERT/i],
    ['have expired', 'n2-expired', /CERT_HAS_EXPIRED|expired/i],
    ['name another peer', 'n1', /another name|ERR_TLS_CERT_ALTNAME_INVALID|altnames/],
  ])('are refused if they %s', async (_, name, why) => {
    await refuse(await pair(certified('n1'), certified(name)), why);
  });

  it("for the service name are accepted for every peer, but those for another peer's name are not", async () => {
    const shared = { serviceName: 'n3' };
    await talk(await pair(certified('n3', shared), certified('n3', shared)));
    await refuse(await pair(certified('n3', shared), certified('n1', shared)), /another name|ALTNAME_INVALID|altnames/);
  });

  it('are required of the dialing peer', async () => {
    const { tls: _, ...silent } = certified('n2');
    const [a, b] = await pair(certified('n1'), { ...silent, tls: { caFile: file('ca.crt') } });
    await until('b is refused', () => b.unreachable.length > 2);
    expect(b.state(a)).not.toBe('connected');
  });

  it('that fail verification are logged by the listener, with the reason', async () => {
    const [a, b] = [await open(1, certified('n1')), await open(2, certified('n2-foreign'))];
    b.transport.setPeers([a.peer]);
    await until('b is refused', () => b.unreachable.length > 0);
    expect(a.journal.lines.join('\n')).toMatch(
      /the TLS handshake failed .*"remote":"127\.0\.0\.1".*UNABLE_TO_VERIFY_LEAF_SIGNATURE/,
    );
  });

  it('are optional in lenient mode, where peers with and without TLS connect in both directions', async () => {
    const plain = (end: End) => ({ ...end.peer, address: end.peer.address.replace('wss:', 'ws:') });
    const meet = async (a: End, b: End, seen = plain): Promise<void> => {
      a.transport.setPeers([seen(b)]);
      b.transport.setPeers([seen(a)]);
      await talk([a, b]);
    };
    const lenient = certified('n1', { lenient: true });
    // The other peer has not restarted yet, has restarted in lenient mode, or already requires TLS.
    await meet(await open(1, lenient), await open(2, { limits: quick }));
    await meet(await open(1, lenient), await open(2, certified('n2', { lenient: true })));
    await meet(await open(1, lenient), await open(2, certified('n2')), ({ peer }) => peer);
    const [a, b] = [await open(1, lenient), await open(2, certified('n2'))];
    a.transport.setPeers([plain(b)]);
    b.transport.setPeers([a.peer]);
    await talk([a, b]);
  });

  it('are reloaded when they are renewed, and the old one stays while the key does not match', async () => {
    const folder = temporaryFolder();
    const [certFile, keyFile] = [path.join(folder, 'tls.crt'), path.join(folder, 'tls.key')];
    const renew = (ending: 'crt' | 'key', name: string): void =>
      copyFileSync(file(`${name}.${ending}`), ending === 'crt' ? certFile : keyFile);
    renew('crt', 'n2');
    renew('key', 'n2');
    const limits = { ...quick, certificateRefreshMs: 50 };
    const end = await open(2, { listen: { port: 0, tls: { certFile, keyFile } }, limits });
    const shown = async (): Promise<string> => {
      const socket = connectTls({ port: end.port, host: '127.0.0.1', rejectUnauthorized: false });
      await new Promise<void>((resolve) => socket.once('secureConnect', resolve));
      const { serialNumber } = socket.getPeerCertificate();
      socket.destroy();
      return serialNumber;
    };
    const before = await shown();
    renew('crt', 'n2-renewed');
    await until('it is told', () => end.journal.lines.some((line) => line.includes('keeping the old one')));
    expect(await shown()).toBe(before);
    // A full disk leaves the file empty.
    writeFileSync(certFile, '');
    await pause(200);
    expect(await shown()).toBe(before);
    renew('crt', 'n2-renewed');
    renew('key', 'n2-renewed');
    await until('it is taken up', () => end.journal.lines.some((line) => line.includes('was renewed')));
    expect(await shown()).not.toBe(before);
  });

  it('from another CA are accepted once that CA is added to caFile', async () => {
    const caFile = path.join(temporaryFolder(), 'ca.crt');
    copyFileSync(file('ca.crt'), caFile);
    const tls = { certFile: file('n1.crt'), keyFile: file('n1.key'), caFile };
    const limits = { ...quick, certificateRefreshMs: 50 };
    const a = await open(1, { listen: { port: 0, tls: { ...tls, requestCert: true } }, tls, limits });
    const b = await open(2, certified('n2-foreign'));
    a.transport.setPeers([b.peer]);
    b.transport.setPeers([a.peer]);
    await until('both are refused', () => a.unreachable.length > 2 && b.unreachable.length > 2);
    writeFileSync(caFile, text('ca.crt') + text('other-ca.crt'));
    await talk([a, b]);
  });

  it.each([
    ['no certificate', 'some text'],
    ['a truncated certificate', text('ca.crt').slice(0, 300)],
  ])('are refused at startup if the CA option has %s', (_, ca) => {
    const tls = { cert: text('n1.crt'), key: text('n1.key'), ca };
    expect(() => new WsTransport({ listen: { port: 0, tls }, tls })).toThrow(/incomplete/);
  });

  it('that have expired are reported as a fault of the local peer', async () => {
    const faults: unknown[] = [];
    await open(2, certified('n2-expired'), (id, fault) => void faults.push([id, fault?.reason]));
    await until('told', () => faults.length > 0);
    expect(faults).toEqual([[2, 'certificate']]);
  });
});

describe("on the application's HTTPS server", () => {
  const { tls } = certified('n1');

  /** An end on a server that asks for certificates in this way. */
  async function attached(asks: object, more: Options = {}): Promise<{ readonly end: End; readonly server: Server }> {
    const server = createHttpsServer({ cert: text('n1.crt'), key: text('n1.key'), ca: text('ca.crt'), ...asks });
    await listen(server);
    const options = { listen: { server, path: '/peers' }, tls, checkNames: true, limits: quick };
    return { end: await open(1, { ...options, ...more }), server };
  }

  it('is refused without a secret, unless the server asks for certificates', async () => {
    await expect(attached({})).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: 'listen.server' });
  });

  it.each([
    ['Sec-WebSocket-Key', {}, { secrets: [secret] }],
    ['Sec-WebSocket-Key', { requestCert: true }, {}],
  ])(
    "a remote caller needs a secret or requestCert: the response has '%s' with server options %j, transport options %j",
    async (answer, asks, more) => {
      const { server } = await attached(asks, more);
      // Emits the upgrade as Node would, to simulate a caller on another machine.
      const socket = Object.assign(new PassThrough(), { remoteAddress: '10.0.0.9', encrypted: true });
      server.emit(
        'upgrade',
        { method: 'GET', url: '/peers', headers: { upgrade: 'websocket' }, socket },
        socket,
        Buffer.alloc(0),
      );
      expect(String(socket.read())).toContain(answer);
      socket.destroy();
    },
  );

  it('the dialing peer needs a trusted certificate, unless a secret authenticates it', async () => {
    const asks = { requestCert: true, rejectUnauthorized: false };
    const meet = async (more: Options, name: string): Promise<readonly [End, End]> => {
      const [{ end: a }, b] = [await attached(asks, more), await open(2, { ...certified(name), ...more })];
      a.transport.setPeers([b.peer]);
      b.transport.setPeers([a.peer]);
      return [a, b];
    };
    await talk(await meet({}, 'n2'));
    const [a, b] = await meet({}, 'n2-foreign');
    await until('b is refused', () => b.unreachable.length > 2);
    expect(a.journal.lines.join('\n')).toContain('a certificate that is trusted here is missing');
    // With a secret, the application's server may request certificates from another CA than the peers'.
    const [c, d] = await meet({ secrets: [secret] }, 'n2-foreign');
    await until('d is through', () => d.state(c) === 'connected');
  });
});

describe('unauthenticated connections', () => {
  it('do not block peers, even if 10,000 of them stay silent', async () => {
    const [a, b] = await pair({ secrets: [secret] }, { secrets: [secret] });
    await talk([a, b]);
    const sockets: Socket[] = [];
    for (let i = 0; i < 10_000; i++) {
      sockets.push(
        connect(b.port, '127.0.0.1')
          .on('error', () => undefined)
          .resume(),
      );
      if (i % 100 === 0) await new Promise(setImmediate);
    }
    const late = await open(3, { secrets: [secret], limits: quick });
    b.transport.setPeers([a.peer, late.peer]);
    late.transport.setPeers([b.peer]);
    await until('a third peer gets in', () => late.state(b) === 'connected');
    a.beat(b, 3);
    await until('the others go on', () => b.beats.includes(3));
    for (const socket of sockets) socket.destroy();
  });

  it.each([
    ['', {}],
    [' with TLS', certified('n2')],
    [' in lenient mode', certified('n2', { lenient: true })],
  ])('are closed after the hello timeout, and do not block peers%s', async (_, options) => {
    const limits = { ...quick, helloTimeoutMs: 300, maxConnections: 50, maxPendingConnections: 20 };
    const b = await open(2, { ...options, secrets: [secret], limits });
    const silent = Array.from({ length: 40 }, () =>
      connect(b.port, '127.0.0.1')
        .on('error', () => undefined)
        .resume(),
    );
    const a = await open(1, certified('n1', { secrets: [secret] }));
    a.transport.setPeers([b.peer]);
    b.transport.setPeers([a.peer]);
    await until('a peer gets in', () => a.state(b) === 'connected');
    await until('they are hung up on', () => silent.every((socket) => socket.closed));
    expect(b.journal.lines.join('\n')).toContain('no hello within 300 ms');
  });

  it('still time out when they reconnect from the same source port', async () => {
    const b = await open(2, { secrets: [secret], limits: { ...quick, helloTimeoutMs: 300 } });
    const from = await freePort();
    const knock = async (): Promise<Socket> => {
      const socket = connect({ port: b.port, host: '127.0.0.1', localPort: from });
      await new Promise((resolve) => socket.on('error', resolve).once('connect', resolve));
      return socket.resume();
    };
    let last = await knock();
    for (let i = 0; i < 50; i++) {
      last.resetAndDestroy();
      last = await knock();
    }
    await until('it is hung up on', () => last.closed);
  });

  it('are logged once when they use the name of a healthy peer', async () => {
    const [a, b] = await pair({ secrets: [secret] }, { secrets: [secret] });
    await talk([a, b]);
    const caller = await new Caller(b.transport.address ?? '').open();
    caller.ws.send(hello({ id: 1, name: 'n1' }, b));
    await caller.closed;
    expect(b.journal.lines.filter((line) => line.startsWith('warn connection refused'))).toHaveLength(1);
  });

  it('cannot cause a link fault for a peer by using its name', async () => {
    const [a, b] = await pair({ secrets: [secret] }, { secrets: [secret] });
    await talk([a, b]);
    const caller = await new Caller(b.transport.address ?? '').open();
    caller.ws.send(hello({ id: 1, name: 'n1' }, b, { to: { id: 9, name: 'x' } }));
    expect((await caller.closed).code).toBe(closeCodes.misdirected);
    expect(b.transport.status()[0]?.fault).toBeUndefined();
  });

  it('from a browser are accepted only if their origin is listed', async () => {
    const end = await open(1, { origins: ['https://app.example'] });
    const listed = await new Caller(end.transport.address ?? '', { origin: 'https://app.example' }).open();
    expect(listed.ws.readyState).toBe(listed.ws.OPEN);
    const foreign = new Caller(end.transport.address ?? '', { origin: 'https://other.example' });
    expect((await foreign.closed).code).toBe(1006);
  });
});

function temporaryFolder(): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'certificates-'));
  closeAfterwards({ close: async () => rmSync(folder, { recursive: true }) });
  return folder;
}

/** Forwards connections to a port, and records what the first caller sent. */
async function wiretap(port: number): Promise<{ readonly port: number; readonly heard: Buffer[] }> {
  const heard: Buffer[] = [];
  const server = createServer((near) => {
    const far = connect(port, '127.0.0.1');
    near.on('data', (chunk: Buffer) => heard.push(chunk));
    for (const socket of [near, far]) socket.on('error', () => undefined);
    near.pipe(far).pipe(near);
  });
  return { port: await listen(server), heard };
}

/** A man in the middle that has a valid certificate and its key, and decrypts the traffic. */
async function relayWith(port: number): Promise<number> {
  const { createServer: createTlsServer } = await import('node:tls');
  const stolen = { cert: text('n2.crt'), key: text('n2.key'), ca: text('ca.crt') };
  const server = createTlsServer({ ...stolen, requestCert: true }, (near: TLSSocket) => {
    const far = connectTls({
      port,
      host: '127.0.0.1',
      rejectUnauthorized: false,
      cert: text('n1.crt'),
      key: text('n1.key'),
    });
    for (const socket of [near, far]) socket.on('error', () => undefined);
    near.pipe(far).pipe(near);
  });
  return listen(server);
}

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

async function listen(server: ReturnType<typeof createServer>): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => sockets.add(socket));
  closeAfterwards({
    close: () =>
      new Promise((resolve) => {
        server.close(resolve);
        for (const socket of sockets) socket.destroy();
      }),
  });
  return (server.address() as AddressInfo).port;
}
