import { toPlainError } from '@coterie/errors';
import { newestFeatureLevel, type WriteRequest, type WriteResult } from '@coterie/kv/commands';
import type { KeptOutcome } from '@coterie/session';
import { expect, it, vi } from 'vitest';
import { connected, fault, never, session, type ScriptedMember } from './scripted-member.js';

const removal: WriteRequest = { kind: 'delete', range: { start: 'k' }, prev: true };
const removed = { kind: 'delete', revision: 10, deleted: 1 } as WriteResult;
const write = ({ client }: ScriptedMember, request: WriteRequest = removal) =>
  client.write(request, {}).catch((error: unknown) => error);

function reconnect(member: ScriptedMember, last: number, outcomes: KeptOutcome[]): Promise<void> {
  member.sessionState = { kind: 'state', session, last, outcomes };
  return member.disconnect();
}

type Case = [when: string, code: string, text: string, cause: (member: ScriptedMember) => unknown];

it.each<Case>([
  ['no member answers', 'ERR_NO_LEADER', 'a: port closed', (member) => member.disconnect(new Error('port closed'))],
  ['the secret has changed', 'ERR_UNAUTHENTICATED', '', (member) => member.disconnect(fault('ERR_UNAUTHENTICATED'))],
  [
    'the disk is full',
    'ERR_NO_SPACE',
    '',
    (member) => member.announce({ refusal: toPlainError(fault('ERR_NO_SPACE')) }),
  ],
])('a write is not applied when %s: %s', async (_, code, text, cause) => {
  const member = await connected();
  await cause(member);
  const message = expect.stringContaining(text);
  expect(await member.end(write(member))).toMatchObject({ code, message, outcome: 'not-applied' });
  expect(member.writes).toEqual([]);
});

it('a write reports that its member has not joined a cluster', async () => {
  const member = await connected(
    { session: () => ({ next: never, close: vi.fn() }) },
    { history: null, leader: undefined },
  );
  const message = expect.stringContaining("'a' has not joined a cluster yet");
  expect(await member.end(write(member))).toMatchObject({ code: 'ERR_NO_LEADER', message });
});

it.each<Case>([
  ['the cluster is restored', 'ERR_SESSION_EXPIRED', 'unknown', (member) => member.restore()],
  ['its result was evicted', 'ERR_RESULT_GONE', 'applied', (member) => reconnect(member, 1, [])],
  ['its entries cannot be read', 'ERR_CORRUPT', 'applied', (member) => reconnect(member, 1, [removed])],
  [
    'the cluster is restored while its entries are read',
    'ERR_RESULT_GONE',
    'applied',
    (member) => reconnect(member, 1, [removed]).then(() => member.restore()),
  ],
  [
    'the reason for its refusal was lost',
    'ERR_PERMISSION',
    'not-applied',
    (member) => reconnect(member, 1, [{ kind: 'refused', code: 'ERR_ABORTED' }]),
  ],
])('a write that was sent fails when %s: %s, %s', async (_, code, outcome, cause) => {
  const member = await connected({ recall: () => Promise.reject(fault('ERR_CORRUPT', true)) });
  const written = write(member);
  await member.pass();
  await cause(member);
  expect(await member.end(written)).toMatchObject({ code, outcome });
});

it('a timeout is not blamed on an authentication failure that has ended', async () => {
  const member = await connected();
  const first = write(member);
  await member.pass();
  member.sessionState = { kind: 'state', session, last: 0, outcomes: [] };
  await member.disconnect(fault('ERR_UNAUTHENTICATED'));
  expect(await member.end(first)).toMatchObject({ code: 'ERR_UNAUTHENTICATED' });
  member.dialError = undefined;
  while ((await member.end(member.client.pool.link('a get', {}))) instanceof Error);
  expect(await member.end(write(member))).toMatchObject({ code: 'ERR_TIMEOUT' });
});

it('after a restore, an unsent write goes on only if it refers to no lease or revision', async () => {
  const member = await connected();
  await member.disconnect(new Error('port closed'));
  const [bound, free] = [write(member, { kind: 'compact', revision: 3 }), write(member)];
  await member.restore();
  member.dialError = undefined;
  expect(await member.end(bound)).toMatchObject({ code: 'ERR_SESSION_EXPIRED', outcome: 'not-applied' });
  await member.pass();
  member.settle(1, removed);
  expect(await member.end(free)).toBe(removed);
});

it('a restore also refuses a write with a revision that is still queued', async () => {
  const member = await connected({ lease: never }, { featureLevel: 1 });
  void write(member, { kind: 'add', key: 'k', delta: 1, ttlMs: 1_000 });
  const queued = write(member, { kind: 'compact', revision: 3 });
  await member.restore();
  await member.announce({ featureLevel: newestFeatureLevel });
  expect(await member.end(queued)).toMatchObject({ code: 'ERR_SESSION_EXPIRED', outcome: 'not-applied' });
});

it('a write is sent again when the member reports a gap', async () => {
  const member = await connected();
  void Promise.all([write(member), write(member)]);
  await member.pass();
  member.writes.length = 0;
  member.send({ kind: 'gap', session, expected: 1, refused: 2 });
  await member.pass();
  expect(member.writes).toContain(1);
});

it('a physical compaction whose deletion fails is reported as applied', async () => {
  const member = await connected({ deleteCompacted: () => Promise.reject(fault('ERR_NO_SPACE')) });
  const written = write(member, { kind: 'compact', revision: 5, physical: true });
  await member.pass();
  member.settle(1, { kind: 'compact', revision: 10 });
  expect(await member.end(written)).toMatchObject({ code: 'ERR_NO_SPACE', outcome: 'applied' });
});

it('a cluster that has lost an acknowledged write counts as replaced', async () => {
  const member = await connected();
  void write(member);
  await member.pass();
  member.settle(1, removed);
  const next = write(member);
  await member.pass();
  await reconnect(member, 0, []);
  expect(await member.end(next)).toMatchObject({ code: 'ERR_SESSION_EXPIRED', outcome: 'unknown' });
  expect(member.warnings).toEqual([expect.stringContaining('history was replaced')]);
});
