import { randomBytes } from 'node:crypto';
import { describe, expect, test, vi } from 'vitest';
import { loggingStore, startChannelServer, startClient, startServer } from './socket-servers.js';

const until = <T>(check: () => T) => vi.waitFor(check, { timeout: 20_000, interval: 5 });

describe.each(['createAdapter', 'createChannelAdapter'])('%s', (name) => {
  async function twoServers() {
    const { kv, errors } = await loggingStore();
    const view = kv.withEncoding({ value: 'json' });
    const start = async () =>
      name === 'createAdapter' ? startServer(view) : { ...(await startChannelServer(view)), errors };
    const a = await start();
    const b = await start();
    return { a, b, ann: await startClient(a), bob: await startClient(b) };
  }

  test('broadcasts follow rooms, exclusions, namespaces and the local flag, in call order', async () => {
    const { a, b, ann, bob } = await twoServers();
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
  });

  test('broadcasts arrive on other servers as on their own, also binary, large and odd data', async () => {
    const { a, ann, bob } = await twoServers();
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
  });

  test('broadcasts reach a dynamic namespace whose predecessor is closed twice', async () => {
    const { a, b } = await twoServers();
    const old = b.io.of('/child').adapter;
    await old.close();
    b.io._nsps.delete('/child');
    b.io.of('/child');
    await old.close();
    const client = await startClient(b, '/child');
    a.io.of('/child').emit('hello');
    await until(() => expect(client.names()).toEqual(['hello']));
  });

  test('requests collect acknowledgements, also binary ones, and time out without one', async () => {
    const { a, ann, bob } = await twoServers();
    ann.socket.on('ask', (ack: (value: unknown) => void) => ack('ann'));
    bob.socket.on('ask', (ack: (value: unknown) => void) => ack(Buffer.from('bob')));
    expect(await a.io.timeout(10_000).emitWithAck('ask')).toEqual(expect.arrayContaining(['ann', Buffer.from('bob')]));
    expect(await a.io.local.timeout(10_000).emitWithAck('ask')).toEqual(['ann']);
    expect(await a.io.to('empty').timeout(10_000).emitWithAck('ask')).toEqual([]);
    await expect(a.io.timeout(50).emitWithAck('unanswered')).rejects.toThrow('timed out');
  });

  test('requests fetch sockets without the properties of their data that have a cycle', async () => {
    const { a, b, bob } = await twoServers();
    const socket = b.io.sockets.sockets.get(bob.id)!;
    const user = { name: 'bob' };
    Object.assign(socket.data, { user, owner: user, avatar: Buffer.of(1), socket, self: socket.data });
    expect((await a.io.fetchSockets()).map(({ data }) => data)).toEqual([
      {},
      { user, owner: user, avatar: Buffer.of(1) },
    ]);
    expect(b.errors).toEqual([expect.stringContaining('socket.data')]);
  });

  test('requests of disconnect handlers finish during a close, and later ones get the local sockets', async () => {
    const { a, ann, bob } = await twoServers();
    let fetched: Promise<{ id: string }[]> | undefined;
    a.io.sockets.sockets.get(ann.id)!.on('disconnect', () => (fetched = a.io.fetchSockets()));
    await a.io.close();
    expect([(await fetched)?.map(({ id }) => id), await a.io.fetchSockets()]).toEqual([[bob.id], []]);
  });

  test("requests survive a client's deeply nested data", async () => {
    const { a, b, ann, bob } = await twoServers();
    const deep: unknown = JSON.parse('['.repeat(10_000) + ']'.repeat(10_000));
    const socket = b.io.sockets.sockets.get(bob.id)!;
    socket.handshake.auth = { deep };
    expect([...(await a.io.sockets.adapter.sockets(new Set()))]).toEqual([ann.id, bob.id]);
    a.io
      .to(bob.id)
      .timeout(10_000)
      .emit('ask', () => undefined);
    await until(() => expect(bob.names()).toEqual(['ask']));
    for (const ack of (socket as unknown as { acks: Map<number, (value: unknown) => void> }).acks.values()) ack(deep);
    expect(b.errors).toEqual([expect.stringContaining('acknowledgement')]);
  });

  test('requests do not find a server that got a new namespace while it closed', async () => {
    const { a, b } = await twoServers();
    const closing = b.io.close();
    b.io.of('/late');
    await closing;
    await a.io.fetchSockets();
    expect(await a.io.sockets.adapter.serverCount()).toBe(1);
  });

  test('a broadcast to several rooms reaches the servers that have only some of them', async () => {
    const { a, ann, bob } = await twoServers();
    a.io.to([ann.id, bob.id, 'empty']).emit('some');
    a.io.emit('all');
    await until(() => expect([ann, bob].map((client) => client.names().at(-1))).toEqual(['all', 'all']));
    for (const client of [ann, bob]) expect(client.names()).toEqual(['some', 'all']);
  });
});
