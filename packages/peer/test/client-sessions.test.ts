import { expect, it } from 'vitest';
import { ClientSessions } from '../src/replica/client-sessions.js';

it('a member queues at most resultBytes of write results for a client that does not read them', async () => {
  const sessions = { has: () => true, find: () => 1, lastSequence: () => 0, outcome: () => 'gone' as const };
  const clients = new ClientSessions({ sessions, revision: 2 });
  const subscriber = clients.follow('nonce');
  await subscriber.next();
  const prev = { key: 'k', value: new Uint8Array(1 << 20), createRevision: 1, modRevision: 1, version: 1, lease: 0 };
  const kept = { kind: 'put', ok: true, revision: 2 } as const;
  for (let sequence = 1; sequence <= 20; sequence++) clients.settled(1, sequence, { ...kept, prev });
  const events = (await subscriber.next())!;
  expect(events.filter(({ kind }) => kind === 'settled')).toHaveLength(15);
  expect(events.at(-1)).toEqual({ kind: 'state', session: 1, last: 20, outcomes: [kept] });
  clients.settled(1, 21, { ...kept, prev });
  expect((await subscriber.next())?.[0]?.kind).toBe('settled');
});

it('a waiting client receives the results of all its writes in one log entry as one batch', async () => {
  const sessions = { has: () => true, find: () => 1, lastSequence: () => 0, outcome: () => 'gone' as const };
  const clients = new ClientSessions({ sessions, revision: 2 });
  const subscriber = clients.follow('nonce');
  await subscriber.next();
  const waiting = subscriber.next();
  for (const sequence of [1, 2, 3]) clients.settled(1, sequence, { kind: 'put', ok: true, revision: 2 });
  expect(await waiting).toHaveLength(3);
});
