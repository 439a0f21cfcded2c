import { randomBytes } from 'node:crypto';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { Server } from 'socket.io';
import { expect, onTestFinished, vi } from 'vitest';
import { startClient } from './socket-servers.js';

/** The servers of one test, on any adapter. */
export interface Servers {
  /** Resolves when the server takes part in requests. */
  start(): Promise<{ readonly io: Server; readonly port: number; readonly errors: string[] }>;
  /** For a server that the scenario creates itself. */
  adapter(): Parameters<Server['adapter']>[0];
  /** It can lose messages, so a broadcast that a closing server has not answered must time out. */
  readonly isLossy?: boolean;
}

const until = <T>(check: () => T) => vi.waitFor(check, { timeout: 10_000, interval: 5 });
const callbacksOf = (io: Server, id: string) =>
  (io.sockets.sockets.get(id) as unknown as { acks: Map<number, (value: unknown) => void> }).acks;

async function twoServers(servers: Servers) {
  const a = await servers.start();
  const b = await servers.start();
  return { a, b, ann: await startClient(a), bob: await startClient(b) };
}

/** The same, with servers and clients that answer `ask` with their names. */
async function answeringServers(servers: Servers) {
  const all = await twoServers(servers);
  for (const name of ['a', 'b'] as const) all[name].io.on('ask', (ack: (value: string) => void) => ack(name));
  for (const name of ['ann', 'bob'] as const) all[name].socket.on('ask', (ack: (value: string) => void) => ack(name));
  return all;
}

async function askDuring(event: 'starts' | 'closes', servers: Servers) {
  const { a, ann, bob } = await answeringServers(servers);
  const mayTimeOut = event === 'closes' && servers.isLossy === true;
  // The requests begin at each step of the event: first after some microtasks, then after event-loop iterations.
  for (let steps = 0; steps < 24; steps++) {
    const io = new Server({ adapter: servers.adapter() });
    io.on('ask', (ack: (value: string) => void) => ack('c'));
    const close = async () => io.sockets.adapter.close();
    onTestFinished(close);
    const serverCount = () => a.io.sockets.adapter.serverCount();
    if (event === 'closes') await until(async () => expect(await serverCount()).toBe(3)).then(() => void close());
    for (let step = 0; step < steps % 12; step++) await (steps < 12 ? Promise.resolve() : setImmediate());
    const [acks, sockets, replies] = await Promise.all([
      a.io
        .timeout(mayTimeOut ? 100 : 5_000)
        .emitWithAck('ask')
        .catch(() => undefined),
      a.io.fetchSockets(),
      a.io.serverSideEmitWithAck('ask'),
    ]);
    if (acks !== undefined || !mayTimeOut) expect((acks as string[] | undefined)?.sort()).toEqual(['ann', 'bob']);
    expect(sockets.map(({ id }) => id)).toEqual([ann.id, bob.id]);
    expect(replies.filter((name) => name !== 'c')).toEqual(['b']);
    await close();
    await until(async () => expect(await serverCount()).toBe(2));
  }
}

/** What every adapter should do, by title. */
export const scenarios: Record<string, (servers: Servers) => Promise<void>> = {
  async 'broadcasts follow rooms, exclusions, namespaces and the local flag, in call order'(servers) {
    const { a, b, ann, bob } = await twoServers(servers);
    b.io.of('/admin');
    const admin = await startClient(b, '/admin');
    const room = `\0\t\n/\ud800${'x'.repeat(10_000)}`;
    a.io.in(bob.id).socketsJoin(room);
    a.io.to(room).emit('room');
    a.io.except(room).emit('others');
    a.io.local.emit('local');
    a.io.of('/admin').emit('admin');
    a.io.socketsLeave(room);
    a.io.to(room).emit('nobody');
    a.io.emit('all');
    a.io.disconnectSockets();
    await until(() => expect([ann.socket.connected, bob.socket.connected]).toEqual([false, false]));
    expect([ann.names(), bob.names(), admin.names()]).toEqual([['others', 'local', 'all'], ['room', 'all'], ['admin']]);
  },

  async 'broadcasts arrive on other servers as on their own, also binary, large and odd data'(servers) {
    const { a, ann, bob } = await twoServers(servers);
    const large = randomBytes(2_500_000);
    const data = {
      ...(JSON.parse('{"__proto__": 1}') as object),
      bytes: [Buffer.from([0, 255]), new Uint16Array([1, 2]).subarray(1), new ArrayBuffer(2), Buffer.alloc(0)],
      texts: ['\0', '\0\0', '\0AAAA', '\\u0000', '\ud800', 'a\nb', new Date(0)],
    };
    a.io.emit('odd', data);
    data.texts.push('changed afterwards');
    a.io.emit('large', large, 'é'.repeat(400_000));
    await until(() => expect([ann.events.length, bob.events.length]).toEqual([2, 2]));
    expect(bob.events[0]).toEqual(ann.events[0]);
    expect(large.equals(bob.events[1]![1] as Buffer) && bob.events[1]![2] === ann.events[1]![2]).toBe(true);
  },

  async 'broadcasts reach a dynamic namespace whose predecessor is closed twice'(servers) {
    const { a, b } = await twoServers(servers);
    const old = b.io.of('/child').adapter;
    await old.close();
    b.io._nsps.delete('/child');
    b.io.of('/child');
    await old.close();
    const client = await startClient(b, '/child');
    a.io.of('/child').emit('hello');
    await until(() => expect(client.names()).toEqual(['hello']));
  },

  async 'requests collect acknowledgements, also binary ones, and time out without one'(servers) {
    const { a, ann, bob } = await twoServers(servers);
    ann.socket.on('ask', (ack: (value: unknown) => void) => ack('ann'));
    bob.socket.on('ask', (ack: (value: unknown) => void) => ack(Buffer.from('bob')));
    expect(await a.io.timeout(10_000).emitWithAck('ask')).toEqual(expect.arrayContaining(['ann', Buffer.from('bob')]));
    expect(await a.io.to('empty').timeout(10_000).emitWithAck('ask')).toEqual([]);
    await expect(a.io.timeout(50).emitWithAck('unanswered')).rejects.toThrow('timed out');
  },

  async 'a local request asks no other server'(servers) {
    const { a, ann } = await answeringServers(servers);
    expect(await a.io.local.timeout(5_000).emitWithAck('ask')).toEqual(['ann']);
    expect((await a.io.local.fetchSockets()).map(({ id }) => id)).toEqual([ann.id]);
  },

  async 'a fetched socket of another server can join rooms, be asked and be disconnected'(servers) {
    const { a, bob } = await answeringServers(servers);
    const remote = (await a.io.in(bob.id).fetchSockets())[0]!;
    remote.join(['room', 7 as never]);
    const answer = await new Promise((resolve) =>
      remote.timeout(5_000).emit('ask', (...all: unknown[]) => resolve(all)),
    );
    expect(answer).toEqual([null, 'bob']);
    expect(
      await a.io
        .to(7 as never)
        .timeout(5_000)
        .emitWithAck('ask'),
    ).toEqual(['bob']);
    remote.leave('room');
    expect((await a.io.in(bob.id).fetchSockets())[0]!.rooms).toEqual(new Set([bob.id, 7]));
    remote.disconnect();
    await until(() => expect(bob.socket.connected).toBe(false));
  },

  async "only a server's first reply counts"(servers) {
    const { a, b } = await answeringServers(servers);
    b.io.on('ask', (ack: (value: string) => void) => ack('b again'));
    (await servers.start()).io.on('ask', (ack: (value: string) => void) => void setTimeout(20, 'c').then(ack));
    await until(async () => expect(await a.io.sockets.adapter.serverCount()).toBe(3));
    expect((await a.io.serverSideEmitWithAck('ask')).sort()).toEqual(['b', 'c']);
  },

  async 'requests fetch sockets without the properties of their data that have a cycle'(servers) {
    const { a, b, bob } = await twoServers(servers);
    const socket = b.io.sockets.sockets.get(bob.id)!;
    const user = { name: 'bob' };
    Object.assign(socket.data, { user, owner: user, avatar: Buffer.of(1), socket, self: socket.data });
    expect((await a.io.fetchSockets()).map(({ data }) => data)).toEqual([
      {},
      { user, owner: user, avatar: Buffer.of(1) },
    ]);
    expect(b.errors).toEqual([expect.stringContaining('socket.data')]);
  },

  async 'requests of disconnect handlers finish during a close, and later ones get the local sockets'(servers) {
    const { a, ann, bob } = await twoServers(servers);
    let fetched: Promise<{ id: string }[]> | undefined;
    a.io.sockets.sockets.get(ann.id)!.on('disconnect', () => (fetched = a.io.fetchSockets()));
    await a.io.close();
    expect([(await fetched)?.map(({ id }) => id), await a.io.fetchSockets()]).toEqual([[bob.id], []]);
  },

  async "requests survive a client's deeply nested data"(servers) {
    const { a, b, ann, bob } = await twoServers(servers);
    const deep: unknown = JSON.parse('['.repeat(10_000) + ']'.repeat(10_000));
    b.io.sockets.sockets.get(bob.id)!.handshake.auth = { deep };
    expect([...(await a.io.sockets.adapter.sockets(new Set()))]).toEqual([ann.id, bob.id]);
    a.io
      .to(bob.id)
      .timeout(10_000)
      .emit('ask', () => undefined);
    await until(() => expect(bob.names()).toEqual(['ask']));
    for (const ack of callbacksOf(b.io, bob.id).values()) ack(deep);
    expect(b.errors).toEqual([expect.stringContaining('acknowledgement')]);
  },

  async 'requests do not find a server that got a new namespace while it closed'(servers) {
    const { a, b } = await twoServers(servers);
    const closing = b.io.close();
    b.io.of('/late');
    await closing;
    await a.io.fetchSockets();
    expect(await a.io.sockets.adapter.serverCount()).toBe(1);
  },

  async 'a broadcast to several rooms reaches the servers that have only some of them'(servers) {
    const { a, ann, bob } = await twoServers(servers);
    a.io.to([ann.id, bob.id, 'empty']).emit('some');
    a.io.emit('all');
    await until(() => expect([ann, bob].map((client) => client.names().at(-1))).toEqual(['all', 'all']));
    for (const client of [ann, bob]) expect(client.names()).toEqual(['some', 'all']);
  },

  'requests are right while another server starts': (servers) => askDuring('starts', servers),

  'requests are right while another server closes': (servers) => askDuring('closes', servers),

  async 'servers that start together ask the others, in call order'(servers) {
    const { bob } = await answeringServers(servers);
    const results = [1, 2].map((n) => {
      const io = new Server({ adapter: servers.adapter() });
      onTestFinished(async () => io.sockets.adapter.close());
      const answers = [io.fetchSockets(), io.to(bob.id).timeout(5_000).emitWithAck('ask')];
      io.emit('after', n);
      return Promise.all(answers);
    });
    for (const result of await Promise.all(results)) expect(result).toMatchObject([{ length: 2 }, ['bob']]);
    await until(() => expect(bob.events).toHaveLength(4));
    expect([bob.names()[0], bob.names()[3]]).toEqual(['ask', 'after']);
  },

  async 'a request is not overtaken by a later call'(servers) {
    const { a, ann, bob } = await twoServers(servers);
    const fetched = a.io.fetchSockets();
    a.io.disconnectSockets();
    expect((await fetched).map(({ id }) => id)).toEqual([ann.id, bob.id]);
  },

  async 'a reply after a close does not bring its server back'(servers) {
    const { a, b } = await twoServers(servers);
    const asked = new Promise<() => void>((resolve) => b.io.on('ask', resolve));
    a.io.serverSideEmit('ask', () => undefined);
    const reply = await asked;
    await b.io.close();
    await until(async () => expect(await a.io.sockets.adapter.serverCount()).toBe(1));
    reply();
    await setTimeout(50);
    expect(await a.io.sockets.adapter.serverCount()).toBe(1);
  },

  async 'all servers forget an unanswered broadcast at its timeout'(servers) {
    const { a, b, ann, bob } = await twoServers(servers);
    await expect(a.io.timeout(50).emitWithAck('unanswered')).rejects.toThrow('timed out');
    await until(() => expect(bob.names()).toEqual(['unanswered']));
    await until(() => expect([callbacksOf(a.io, ann.id).size, callbacksOf(b.io, bob.id).size]).toEqual([0, 0]));
  },

  async 'a step of the system clock hides no server'(servers) {
    const { a } = await twoServers(servers);
    const now = Date.now;
    // A client would take a much longer step for a missed ping.
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 15_000);
    onTestFinished(() => clock.mockRestore());
    // Socket.IO's own cluster adapters check their servers once a second.
    await setTimeout(1_050);
    expect(await a.io.fetchSockets()).toHaveLength(2);
    clock.mockImplementation(() => now() - 3_600_000);
    expect(await a.io.fetchSockets()).toHaveLength(2);
  },
};
