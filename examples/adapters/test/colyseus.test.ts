import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Client } from '@colyseus/sdk';
import { eventually, startCluster, timeout, type Member } from './cluster.js';
import type { Calls } from './colyseus-process.js';

async function joinChat(t: TestContext, server: Member<Calls>, topic: string) {
  const room = await new Client(await server.call.url()).joinOrCreate('chat', { topic });
  room.reconnection.enabled = false;
  t.after(() => room.connection.close());
  const heard: string[] = [];
  room.onMessage('said', (text: string) => heard.push(text));
  return {
    roomId: room.roomId,
    say: (text: string) => room.send('say', text),
    hears: (text: string) => eventually(() => assert.deepEqual(heard, [text])),
  };
}

await test('Colyseus on three members', { timeout }, async (t) => {
  const { members } = await startCluster<Calls>(t, new URL('colyseus-process.js', import.meta.url));
  const [leader, b, c] = members;

  await t.test('seats players in a room of another process, and passes messages between rooms', async (t) => {
    const { roomId } = await b.call.createHere('chat', { topic: 'cats' });
    const cats = await joinChat(t, c, 'cats');
    assert.equal(cats.roomId, roomId);
    await c.call.createHere('chat', { topic: 'dogs' });
    const dogs = await joinChat(t, leader, 'dogs');
    cats.say('hello');
    await Promise.all([cats.hears('hello'), dogs.hears('hello')]);
  });

  await t.test('keeps maxClients: Infinity and dates, sorts listings, and refuses a second insert', async () => {
    const room = { name: 'listed', processId: 'p', clients: 0, maxClients: Infinity, createdAt: new Date() };
    const low = { ...room, roomId: 'low', metadata: { rank: 1 } };
    const high = { ...room, roomId: 'high', maxClients: 2, metadata: { rank: 2 } };
    for (const each of [low, high]) assert.equal(await b.call.insert(each), true);
    assert.equal(await c.call.insert({ ...low, processId: 'q' }), false);
    assert.deepEqual(await c.call.query({ name: 'listed' }, { rank: -1 }), [high, low]);
    assert.deepEqual(await c.call.query({ name: 'listed' }, { maxClients: 'asc' }), [high, low]);
  });

  await t.test('has the data types of Redis', async () => {
    const { presence } = b.call;
    assert.deepEqual(await presence(['incr', 'n'], ['incr', 'n'], ['decr', 'n'], ['get', 'n']), [1, 2, 1, '1']);
    assert.deepEqual(await presence(['hset', 'h', 'f', '1'], ['hincrby', 'h', 'f', 2], ['hgetall', 'h']), [
      true,
      3,
      { f: '3' },
    ]);
    await presence(['sadd', 's', 'x'], ['sadd', 's', 'y'], ['sadd', 't', 'y'], ['sadd', 't', 'z'], ['srem', 't', 'z']);
    assert.deepEqual(await presence(['sinter', 's', 't'], ['scard', 't'], ['sismember', 's', 'x']), [['y'], 1, 1]);
    assert.deepEqual(await presence(['rpush', 'l', 'c'], ['lpush', 'l', 'b', 'a'], ['lpop', 'l'], ['rpop', 'l']), [
      1,
      3,
      'a',
      'c',
    ]);
    assert.deepEqual(await presence(['brpop', 'none', 'l', 0], ['brpop', 'none', 0.1]), [['l', 'b'], null]);
    await presence(['del', 'h'], ['expire', 's', 0.1], ['setex', 'n', '1', 0.1], ['hincrbyex', 'x', 'f', 1, 0.1]);
    const keys = ['h', 's', 'n', 'x'];
    await eventually(async () => {
      for (const key of keys) assert.deepEqual(await presence(['exists', key]), [false]);
    });
  });

  await t.test('fills its rooms when 120 players arrive at once, and one member reads late', async (t) => {
    await c.call.delayReads(100);
    t.after(() => c.call.delayReads(0));
    const seats = members.flatMap(({ call }) => Array.from({ length: 40 }, () => call.reserve('game')));
    const rooms = new Set(await Promise.all(seats)).size;
    // The last rooms of the three processes may have free seats.
    assert.ok(rooms >= 30 && rooms <= 33, `${rooms} rooms`);
  });

  await t.test('replaces the rooms of the leader when it is killed', async (t) => {
    const processId = await leader.call.processId();
    const { roomId } = await leader.call.createHere('chat', { topic: 'birds' });
    await leader.kill();
    const first = await joinChat(t, b, 'birds');
    assert.notEqual(first.roomId, roomId);
    assert.equal((await joinChat(t, c, 'birds')).roomId, first.roomId);
    assert.deepEqual(await c.call.query({ processId }), []);
  });
});
