import type { RawBatch, WatchRequest } from '@coterie/kv';
import { memberPortLimits } from '@coterie/session';
import { describe, expect, it, vi } from 'vitest';
import { connected, fault, never, Pages, ScriptedMember } from './scripted-member.js';

const key = { key: 'k', consistency: 'linearizable' } as const;
const everything = { range: { start: '' }, reverse: false };
const changes: WatchRequest = {
  ranges: [everything.range],
  initial: false,
  prev: false,
  progress: false,
  overflow: 'resume',
};
const opened = (revision: number): RawBatch[] => [{ kind: 'opened', revision, events: [] }];
const historyAt = (revision: number) => ({ history: { uid: 1, revision, compactRevision: 0 } });
const closed = { code: 'ERR_CLOSED', message: 'the client is closed' };

describe('a read', () => {
  it.each([
    ['a failed disk', true, fault('ERR_STORAGE')],
    ['damage that the member repairs', true, fault('ERR_CORRUPT', true)],
    ['lasting damage', false, fault('ERR_CORRUPT')],
    ['an unexpected exception', false, new TypeError('bug')],
  ])('after %s is retried: %s', async (_, isRetried, error) => {
    const member = await connected({ get: vi.fn().mockRejectedValueOnce(error).mockResolvedValue({ revision: 10 }) });
    expect(await member.end(member.client.get(key, {}))).toEqual(isRetried ? { revision: 10 } : error);
  });

  it("reports a timeout, not the member's ERR_CLOSED, when its time is up", async () => {
    const member = await connected({ get: () => Promise.reject(fault('ERR_CLOSED')) });
    vi.spyOn(member.client.pool, 'distrust').mockReturnValue();
    expect(await member.end(member.client.get(key, { timeoutMs: 50 }))).toMatchObject({ code: 'ERR_TIMEOUT' });
  });

  it.each(['a member', 'an answer'])('that waits for %s ends when the client closes', async (what) => {
    const member = await connected({ get: never });
    if (what === 'a member') await member.disconnect(new Error('port closed'));
    const read = member.client.get(key, {}).catch((error: unknown) => error);
    await member.pass();
    await member.client.close(100);
    expect(await read).toMatchObject(closed);
    await expect(member.client.get(key, {})).rejects.toMatchObject(closed);
  });

  it('of the leases ends without an error when it is closed', async () => {
    const member = await connected({ leases: () => new Pages() });
    const stream = member.client.leases(null);
    const page = stream.next();
    stream.close();
    expect(await page).toBeUndefined();
  });
});

describe('an iteration', () => {
  it('reports that its member has no leader', async () => {
    const member = await connected({ iterate: () => new Pages() }, { leader: undefined });
    expect(await member.end(member.client.iterate(everything).next())).toMatchObject({ code: 'ERR_NO_LEADER' });
  });

  it('gives up when members refuse to continue it for a whole timeout', async () => {
    const [entries, error] = [[{ key: 'k' }], fault('ERR_STORAGE')];
    const iterate = vi.fn().mockImplementation(() => new Pages(error));
    const member = await connected({
      iterate: iterate.mockReturnValueOnce(new Pages([{ revision: 10, entries }], error)),
    });
    const stream = member.client.iterate(everything);
    expect(await stream.next()).toEqual(entries);
    expect(await member.end(stream.next())).toBe(error);
    expect(iterate.mock.calls.length).toBeGreaterThan(2);
  });

  it('is refused while too many streams are open', async () => {
    const { client } = await connected();
    const first = client.iterate(everything);
    expect(() => Array.from({ length: memberPortLimits.portStreams }, () => client.iterate(everything))).toThrow(
      expect.objectContaining({ code: 'ERR_OVERLOADED' }),
    );
    first.close();
    expect(() => client.iterate(everything)).not.toThrow();
  });
});

describe('a watch', () => {
  it.each([
    ['stops', undefined],
    ['is behind', opened(4)],
  ])('is reopened at the revision of its call if its member %s', async (_, page) => {
    const watch = vi
      .fn()
      .mockReturnValueOnce(new Pages(page))
      .mockReturnValue(new Pages(opened(10)));
    const member = await connected({ watch });
    expect(await member.end(member.client.watch(changes).next())).toEqual(opened(10));
    expect(watch.mock.lastCall).toMatchObject([{ fromRevision: 11 }]);
  });

  it('that has not opened yet moves to a restored cluster', async () => {
    const first = new Pages();
    const member = await connected({
      watch: vi
        .fn()
        .mockReturnValueOnce(first)
        .mockReturnValue(new Pages(opened(5))),
    });
    const page = member.client.watch(changes).next();
    await member.restore();
    first.close();
    expect(await member.end(page)).toEqual(opened(5));
  });

  it('ends with an unexpected exception', async () => {
    const error = new TypeError('bug');
    const member = await connected({ watch: () => new Pages(error) });
    expect(await member.end(member.client.watch(changes).next())).toBe(error);
  });

  it.each<[string, (member: ScriptedMember, watch: { close(): void }) => unknown, string | undefined]>([
    ['it is closed', (_, watch) => watch.close(), undefined],
    ['the client closes', ({ client }) => client.close(100), 'ERR_CLOSED'],
    ['the client is refused', (member) => (member.dialError = fault('ERR_UNAUTHENTICATED')), 'ERR_UNAUTHENTICATED'],
  ])('that waits for a connection ends when %s', async (_, end, code) => {
    const served = new Pages<RawBatch>();
    const member = await connected({ watch: () => served });
    const watch = member.client.watch(changes);
    const page = watch.next();
    await member.disconnect(new Error('port closed'));
    served.close();
    await member.pass();
    end(member, watch);
    expect(await member.end(page)).toEqual(code && expect.objectContaining({ code }));
  });

  it('is reopened after a delay if there are hundreds, even while a write hangs', async () => {
    const watch = vi.fn(() => new Pages<RawBatch>(undefined));
    const member = await connected({ watch });
    void member.client.write({ kind: 'compact', revision: 3 }, { timeoutMs: 0 });
    const pages = Array.from({ length: 300 }, (_, at) =>
      member.client.watch({ ...changes, ranges: [{ start: `${at}` }] }).next(),
    );
    watch.mockClear().mockImplementation(() => new Pages(opened(10)));
    await member.pass(1_000);
    expect(watch).not.toHaveBeenCalled();
    expect(await member.end(Promise.all(pages))).toEqual(pages.map(() => opened(10)));
  });
});

describe('a client', () => {
  it('passes on an unexpected exception of a management call', async () => {
    const error = new TypeError('bug');
    const fail = () => Promise.reject(error);
    const { management } = (await connected({ members: fail, changeMembers: fail })).client;
    await expect(management.members(null, {})).rejects.toBe(error);
    await expect(management.changeMembers({ kind: 'remove', name: 'b' }, {})).rejects.toBe(error);
  });

  it.each<[string, number, (member: ScriptedMember) => unknown]>([
    ['confirms it', 1, () => undefined],
    ['confirms it but is forbidden', 1, () => Promise.reject(fault('ERR_PERMISSION'))],
    ['times out', 0, () => Promise.reject(fault('ERR_TIMEOUT'))],
    ['catches up', 0, (member) => (member.report = { ...member.report, ...historyAt(10) })],
  ])(
    'whose member reports a lower revision, and a linearizable read %s, counts %i rollbacks',
    async (_, count, read) => {
      const lease = vi.fn().mockImplementation(async () => read(member));
      const member: ScriptedMember = await connected({ lease });
      await member.announce(historyAt(4));
      await member.pass(1_500);
      expect(lease).toHaveBeenCalled();
      expect(member.client.pool.history.epoch).toBe(count);
    },
  );

  it('warns once of a second cluster with its id', async () => {
    const member = await connected({}, { outsiders: ['x'] });
    await member.announce({ outsiders: ['x', 'y'] });
    expect(member.warnings).toEqual([expect.stringContaining('two clusters have this cluster id')]);
  });

  it('leaves a member that has failed', async () => {
    const member = await connected();
    await member.announce({ state: 'failed' });
    expect(member.client.pool.current).toBeUndefined();
  });

  it('dials again at once when its member starts to rebuild', async () => {
    const member = await connected();
    await member.announce({ state: 'rebuilding', leader: undefined });
    expect(member.dials).toBe(2);
  });

  it('reports a member that accepts connections but has stopped', async () => {
    const news = vi.fn().mockImplementation(() => new Pages(undefined));
    const member = new ScriptedMember({ news, metrics: () => Promise.reject(fault('ERR_CLOSED')) });
    news.mockReturnValueOnce(new Pages([member.report], undefined));
    const message = expect.stringContaining('a: it has stopped');
    expect(await member.end(member.client.management.metrics({}))).toMatchObject({ code: 'ERR_NO_LEADER', message });
  });

  it('stops if it cannot drop the state of a replaced history', async () => {
    const member = await connected();
    member.client.pool.enter('watch');
    member.client.pool.history.onReplaced(() => expect.unreachable());
    await member.restore();
    expect(member.warnings).toContain('the client has stopped');
    await expect(member.client.get(key, {})).rejects.toMatchObject(closed);
  });
});
