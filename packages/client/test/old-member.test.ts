import type { WatchRequest } from '@coterie/kv';
import { memberCapabilities } from '@coterie/session';
import { describe, expect, it } from 'vitest';
import type { RemoteEngine } from '../src/index.js';
import { World } from './pool-world.js';
import { connected, Pages, ScriptedMember } from './scripted-member.js';

/** What a member of 0.8.0 announces. */
const capabilities = ['history', 'metrics', 'completeReads'];
const refusal = {
  code: 'ERR_PROTOCOL',
  retryable: false,
  message: expect.stringMatching(/member 'a' runs a release before 0\.9\.0: upgrade all members/) as unknown,
};
const key = { key: 'k', consistency: 'linearizable' } as const;
const range = { start: '' };
const changes: WatchRequest = { ranges: [range], initial: false, prev: false, progress: false, overflow: 'resume' };

describe('a member of a release before 0.9.0', () => {
  it.each<[string, (client: RemoteEngine) => Promise<unknown>]>([
    ['a read', (client) => client.get(key, {})],
    ['a write', (client) => client.write({ kind: 'compact', revision: 3 }, {})],
    ['an iteration', (client) => client.iterate({ range, reverse: false }).next()],
    ['a watch', (client) => client.watch(changes).next()],
  ])('is refused by %s, whose error names the upgrade step', async (_, call) => {
    const member = await connected({ iterate: () => new Pages(), watch: () => new Pages() }, { capabilities });
    expect(await member.end(call(member.client))).toMatchObject(refusal);
    expect(member.writes).toEqual([]);
  });

  it('is refused if it reports neither capabilities nor a history', async () => {
    const member = await connected({}, { capabilities: undefined, history: undefined });
    expect(await member.end(member.client.get(key, {}))).toMatchObject(refusal);
  });

  it('is used once it is upgraded', async () => {
    const member = new ScriptedMember({ get: async () => ({ revision: 10 }) });
    member.report = { ...member.report, capabilities };
    await member.end(member.client.pool.link('the first connection', {}));
    expect(await member.end(member.client.get(key, {}))).toMatchObject(refusal);
    member.report = { ...member.report, capabilities: memberCapabilities };
    await member.pass(2_000);
    expect(await member.end(member.client.get(key, {}))).toEqual({ revision: 10 });
  });

  it('is left for a newer member, even if it leads', async () => {
    const voters = ['a', 'b'];
    const world = new World({
      a: { name: 'a', uid: 1, led: true, voters, capabilities },
      b: { name: 'b', uid: 1, led: true, leader: 'a', voters },
    });
    expect(await world.after(10_000)).toEqual(['b', 0]);
    expect(world.open.size).toBe(1);
  });
});
