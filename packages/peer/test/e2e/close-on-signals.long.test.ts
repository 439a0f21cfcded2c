import { lacks } from '@coterie/test-support/requirements';
import { closeOnSignals, type CloseOnSignalsOptions } from '../../src/index.js';
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { afterEach, describe, expect, it } from 'vitest';

const childFile = fileURLToPath(new URL('./processes/closing-child.mjs', import.meta.url));
const running = new Set<ChildProcess>();
afterEach(() => {
  for (const child of running) child.kill('SIGKILL');
});

class Closing {
  readonly child: ChildProcess;
  readonly #ended: Promise<unknown[]>;
  #output = '';

  constructor(code: string, command: readonly string[] = []) {
    const [program, ...args] = [...command, process.execPath, childFile, code];
    this.child = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    this.child.stdout!.setEncoding('utf8').on('data', (text: string) => (this.#output += text));
    running.add(this.child);
    this.#ended = once(this.child, 'close').finally(() => running.delete(this.child));
  }

  async until(line: string): Promise<this> {
    await expect.poll(() => this.#output.split('\n'), { timeout: 20_000 }).toContain(line);
    return this;
  }

  /** What follows a word at the beginning of a line. */
  said(word: string): string | undefined {
    return this.#output
      .split('\n')
      .find((line) => line.startsWith(`${word} `))
      ?.slice(word.length + 1);
  }

  /** @returns what it printed after it was up, and the code or signal it ended with */
  async end(): Promise<{ readonly lines: readonly string[]; readonly by: unknown }> {
    const [code, signal] = await this.#ended;
    const lines = this.#output.trim().split('\n');
    return { lines: lines.slice(lines.indexOf('up') + 1), by: signal ?? code };
  }
}

async function closes(code: string, signal: NodeJS.Signals = 'SIGTERM') {
  const closing = await new Closing(code).until('up');
  closing.child.kill(signal);
  return closing.end();
}

/** A peer on an application's server, linked with a second one in the same process. */
const attached = `
  const servers = [http.createServer((_, res) => res.end('x')), http.createServer()];
  const ports = [await listen(servers[0]), await listen(servers[1])];
  const peers = { a: 'ws://127.0.0.1:' + ports[0] + '/c', b: 'ws://127.0.0.1:' + ports[1] + '/c' };
  const open = (name, server) => openPeer({ name, dataDir: ':memory:', listen: { server, path: '/c' }, cluster: { id: 'x', peers, secret: 's'.repeat(16) } });
  const [a, b] = await Promise.all([open('a', servers[0]), open('b', servers[1])]);
  for (const peer of [a, b]) peer.closed.then(() => say('peer closed'));
  await a.ready();
  await fetch('http://127.0.0.1:' + ports[0]).then((answer) => answer.text());
`;
// Far beyond the patience of a test: what ends has been closed, not given up.
const patient = '{ timeoutMs: Infinity, logger }';

describe.skipIf(lacks('signals'))('closeOnSignals', () => {
  it("does not exit or close a shared item at one call's timeout while another call is still closing", async () => {
    const code = `
      const store = { close: () => (store.closed ??= say('store closed')) };
      closeOnSignals([store], { timeoutMs: 100, logger });
      closeOnSignals([{ close: () => sleep(600).then(() => say('job done')) }, store], ${patient});`;
    expect(await closes(code)).toEqual({ lines: ['job done', 'store closed'], by: 'SIGTERM' });
  });

  it.each([
    ['before', '[...servers, a, b]'],
    ['after', '[a, b, ...servers]'],
    ['between', '[a, servers[0], servers[1], b]'],
  ])(
    'closes servers and the peers that listen on them, if the servers are listed %s the peers',
    async (_where, things) => {
      const { lines, by } = await closes(`${attached} closeOnSignals(${things}, ${patient});`);
      expect([...lines].sort()).toEqual(['peer closed', 'peer closed', 'server closed', 'server closed']);
      expect(by).toBe('SIGTERM');
    },
    30_000,
  );

  // As Fastify, socket.io and Nest have it.
  it.each(['server', 'httpServer: server', 'getHttpServer: () => server'])(
    'closes both an application that closes its own server, exposed as { %s }, and the peer on that server',
    async (has) => {
      const apps = `
        const close = (server) => () => new Promise((done) => server.close(done));
        const apps = servers.map((server) => ({ ${has}, close: close(server) }));
      `;
      const { lines } = await closes(`${attached} ${apps} closeOnSignals([...apps, a, b], ${patient});`);
      expect([...lines].sort()).toEqual(['peer closed', 'peer closed', 'server closed', 'server closed']);
    },
    30_000,
  );

  it('answers the requests in progress before it closes the next item', async () => {
    const closing = await new Closing(`
      const server = http.createServer(async (_, res) => {
        say('asked');
        await once(server, 'told');
        await sleep(300);
        say('answers');
        res.end('answer');
      });
      const close = server.close.bind(server);
      server.close = (done) => { server.emit('told'); return close(done); };
      closeOnSignals([server, { close: () => say('store closed') }], ${patient});
      say('port', await listen(server));
    `).until('up');
    const answer = fetch(`http://127.0.0.1:${closing.said('port')}`).then((response) => response.text());
    await closing.until('asked');
    closing.child.kill('SIGTERM');
    expect(await answer).toBe('answer');
    const { lines } = await closing.end();
    expect(lines).toContain('server closed');
    expect(lines.indexOf('answers')).toBeLessThan(lines.indexOf('store closed'));
  }, 30_000);

  it('sends WebSocket clients a going-away close frame, and destroys the remaining sockets', async () => {
    const sockets = (listed: string) => `
      const server = http.createServer();
      const port = await listen(server);
      const wss = new WebSocketServer({ server });
      const client = new WebSocket('ws://127.0.0.1:' + port);
      client.on('close', (code) => say('client', code));
      client.on('error', () => undefined);
      closeOnSignals([...${listed}, { close: () => sleep(300) }], ${patient});
      await once(client, 'open');
    `;
    expect((await closes(sockets('[server, wss]'))).lines).toEqual(expect.arrayContaining(['client 1001']));
    expect((await closes(sockets('[server]'))).lines).toContain('server closed');
  }, 30_000);

  it('lets open HTTP/2 streams finish before it closes their sessions', async () => {
    const { lines } = await closes(`
      const server = http2.createServer((_, res) => setTimeout(() => res.end('answer'), 300));
      closeOnSignals([server, { close: () => sleep(300) }], ${patient});
      const session = http2.connect('http://127.0.0.1:' + await listen(server));
      const stream = session.request({ ':path': '/' });
      stream.setEncoding('utf8').on('data', say);
      await once(server, 'stream');
    `);
    expect(lines).toEqual(['answer', 'server closed']);
  }, 30_000);

  it('closes the later items before the timeout when one item never finishes closing', async () => {
    const { lines, by } = await closes(`
      const server = net.createServer();
      const port = await listen(server);
      const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true } });
      peer.closed.then(() => say('peer closed'));
      closeOnSignals([{ close: () => new Promise(() => undefined) }, server, peer], { timeoutMs: 3000, logger });
      net.connect(port, '127.0.0.1').on('error', () => undefined);
      await once(server, 'connection');
    `);
    expect(lines).toEqual(expect.arrayContaining(['server closed', 'peer closed']));
    expect(lines.at(-1)).toBe('warn: closing took too long: exiting');
    expect(by).toBe('SIGTERM');
  }, 30_000);

  it.each([
    [undefined, 'close'],
    [0, 'keep-alive'],
  ])('with drainMs %s, lets a server answer with Connection: %s after the signal', async (drainMs, header) => {
    const { lines } = await closes(`
      const server = http.createServer((_, res) => res.end());
      const url = 'http://127.0.0.1:' + (await listen(server));
      const visitor = { close: async () => say((await fetch(url)).headers.get('connection')) };
      closeOnSignals([visitor, server], { drainMs: ${drainMs} });
    `);
    expect(lines).toEqual([header, 'server closed']);
  });

  it.each([
    [undefined, 1_000],
    [1_500, 1_500],
  ])('with downloadMs %s, cuts a stalled download no sooner than after %i ms', async (downloadMs, leastMs) => {
    const { lines } = await closes(`
      const server = http.createServer((_, res) => res.end(Buffer.alloc(16 << 20)));
      let startMs;
      const first = { close: () => void (startMs = performance.now()) };
      const last = { close: () => say('waited', performance.now() - startMs >= ${leastMs}) };
      closeOnSignals([first, server, last], { ...${patient}, drainMs: 0, downloadMs: ${downloadMs} });
      const client = net.connect(await listen(server), '127.0.0.1').on('error', () => undefined);
      client.write('GET / HTTP/1.1\\r\\nHost: shop\\r\\n\\r\\n');
      await once(server, 'request');
    `);
    expect(lines).toEqual(['warn: downloads took too long, and were cut off', 'server closed', 'waited true']);
  });

  it("applies each call's timeoutMs only to the items of that call", async () => {
    const slow = `{ close: () => sleep(600).then(() => say('slow closed')) }`;
    const finished = await closes(`
      closeOnSignals([${slow}], ${patient});
      closeOnSignals([{ close() {} }], { timeoutMs: 200, logger });
    `);
    expect(finished).toEqual({ lines: ['slow closed'], by: 'SIGTERM' });
    const stuck = await closes(`
      closeOnSignals([{ close: () => new Promise(() => {}) }], { timeoutMs: 200, logger });
      closeOnSignals([{ close() {} }], ${patient});
    `);
    expect(stuck.lines).toContain('warn: closing took too long: exiting');
  }, 30_000);

  it('finishes within the default timeout if an item was registered 20,000 times', async () => {
    const code = `const item = { close() {} }; for (let n = 0; n < 20_000; n++) closeOnSignals([item], { logger });`;
    expect(await closes(code)).toEqual({ lines: [], by: 'SIGTERM' });
  }, 30_000);

  it('passes a callback only to a close() that takes one, and continues after a close() throws', async () => {
    const { lines } = await closes(`
      const flag = async (force) => say('force', force);
      closeOnSignals([
        { close: flag },
        { close: (force) => flag(force), [Symbol.asyncDispose]: () => undefined },
        { close: (done) => setTimeout(() => { say('called back'); done(null); }, 50) },
        { close: () => { throw new Error('x'); } },
        { [Symbol.asyncDispose]: async () => say('disposed') },
        http.createServer(),
      ], ${patient});
    `);
    expect(lines).toEqual(['force ', 'force ', 'called back', 'error: close failed', 'disposed']);
  }, 30_000);

  it('exits at a second signal, but ignores an immediate duplicate of the first', async () => {
    const never = `
      const close = () => {
        process.kill(process.pid, 'SIGINT');
        setTimeout(() => say('still here'), 400);
        return new Promise(() => undefined);
      };
      closeOnSignals([{ close }], ${patient});
    `;
    const closing = await new Closing(never).until('up');
    closing.child.kill('SIGINT');
    await closing.until('still here');
    closing.child.kill('SIGINT');
    const { lines, by } = await closing.end();
    expect(lines).toEqual([
      'still here',
      'warn: received a second signal: exiting without waiting for closing to finish',
    ]);
    expect(by).toBe('SIGINT');
  }, 30_000);

  it('does not exit the process if the application has its own signal handler', async () => {
    const closing = await new Closing(`
      closeOnSignals([{ close: () => say('closed') }], ${patient});
      let heard = 0;
      process.on('SIGTERM', () => { if (++heard === 2) setTimeout(() => { say('went on'); process.exit(7); }, 500); });
    `).until('up');
    closing.child.kill('SIGTERM');
    expect(await closing.end()).toEqual({ lines: ['closed', 'went on'], by: 7 });
  }, 30_000);

  // Only root may make a process 1, and not in every container.
  const asFirst = ['unshare', '--pid', '--fork', '--mount-proc', '--kill-child'];
  const canBeFirst = spawnSync(asFirst[0]!, [...asFirst.slice(1), 'true']).status === 0;
  it.skipIf(lacks({ 'a PID namespace': canBeFirst }))(
    'as PID 1, flushes its output and then exits with code 143 on SIGTERM',
    async () => {
      const words = 'x'.repeat(200_000);
      const closing = await new Closing(
        `closeOnSignals([{ close: () => say('${'x'.repeat(10)}'.repeat(20_000)) }], ${patient});
       setTimeout(() => process.kill(process.pid, 'SIGTERM'), 500);`,
        asFirst,
      ).until('up');
      expect(await closing.end()).toEqual({ lines: [words], by: 143 });
    },
    30_000,
  );
});

describe('the arguments of closeOnSignals', () => {
  it.each<[string, string, () => unknown]>([
    ['timeoutMs', 'NaN', () => closeOnSignals([], { timeoutMs: Number.NaN })],
    ['timeoutMs', 'negative', () => closeOnSignals([], { timeoutMs: -1 })],
    ['timeoutMs', 'a string', () => closeOnSignals([], { timeoutMs: '5' as never })],
    ['downloadMs', 'NaN', () => closeOnSignals([], { downloadMs: Number.NaN })],
    ['downloadMs', 'negative', () => closeOnSignals([], { downloadMs: -1 })],
    ['downloadMs', 'a string', () => closeOnSignals([], { downloadMs: '5' as never })],
    ['drainMs', 'NaN', () => closeOnSignals([], { drainMs: Number.NaN })],
    ['drainMs', 'negative', () => closeOnSignals([], { drainMs: -1 })],
    ['drainMs', 'a string', () => closeOnSignals([], { drainMs: '5' as never })],
    ['drainMs', 'false', () => closeOnSignals([], { drainMs: false as never })],
    ['signals', 'an unknown name', () => closeOnSignals([], { signals: ['SIGTRM' as never] })],
    ['signals', 'SIGKILL', () => closeOnSignals([], { signals: ['SIGKILL'] })],
    ['things[1]', 'undefined', () => closeOnSignals([{ close: () => undefined }, undefined as never])],
    ['opts', 'null', () => closeOnSignals([], null as never)],
    ['opts', 'a number', () => closeOnSignals([], 5000 as never)],
    ['timeout', 'misspelt', () => closeOnSignals([], { timeout: 5 } as CloseOnSignalsOptions)],
    ['things', 'not an array', () => closeOnSignals({ close: () => undefined } as never)],
  ])('an invalid %s (%s) throws ERR_INVALID_ARGUMENT, and adds no signal listener', (argument, _what, call) => {
    const before = process.listenerCount('SIGTERM');
    expect(call).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', argument }));
    expect(process.listenerCount('SIGTERM')).toBe(before);
  });
});
