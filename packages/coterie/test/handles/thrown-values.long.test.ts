// Crosses the places that call the application's code with the kinds of value that it may throw.
import { Writable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import * as coterie from '../../src/index.js';
import { openStateMachine } from '../../src/state-machine.js';
import { collectWarnings, kinds, Site } from './handles.js';

const values: [string, () => unknown, RegExp][] = [
  ['an object with a message', () => ({ message: 'card declined', token: 'private' }), /card declined/],
  ['an error with a cause', () => new Error('fetch failed', { cause: new Error('refused') }), /fetch failed.*refused/],
  ['an object without a prototype', () => Object.assign(Object.create(null), { status: 402 }), /"status":402/],
  ['an object with toString', () => ({ toString: () => 'its own text' }), /its own text/],
];

type Place = (site: Site, fail: () => never) => Promise<unknown>;

const closeHooks = kinds.map((kind): [string, Place] => [
  `a close hook of a ${kind}`,
  async (site, fail) => {
    const kv = await site.open(kind);
    kv.onClose(fail);
    await kv.close();
  },
]);

async function openMachine(site: Site, functions: object) {
  const { name, dataDir, listen } = site.options(0);
  const options = { name, dataDir, listen, cluster: { id: 'machine', peers: site.peers } };
  const defaults = { apply: () => 0, snapshot: () => '', restore: () => 0 };
  return site.keep(await openStateMachine({ ...options, ...defaults, ...functions } as never));
}

const places: Record<string, Place> = {
  ...Object.fromEntries(closeHooks),
  onHost: (site, fail) => site.open('shared host', { onHost: fail }),
  async 'a job'(site, fail) {
    const queue = coterie.createQueue(await site.open('store'), { name: 'mail', attempts: 1 });
    queue.process(fail);
    await queue.add(1);
  },
  async 'a cron run'(site, fail) {
    await coterie.createCron(await site.open('store')).schedule('report', '* * * * * *', fail);
  },
  async "a leader's work"(site, fail) {
    const election = coterie.createElections(await site.open('store')).election('e');
    void election.runWhileLeader(fail, { onError: 'retry' });
  },
  async "a singleton's factory"(site, fail) {
    coterie.createSingletons(await site.open('store')).singleton('seats', fail);
  },
  async 'a configuration listener'(site, fail) {
    const config = coterie.createConfig(await site.open('store')).namespace('shop');
    (await config.client()).on('k', fail);
    await (await config.draft()).set('k', 1).publish({ author: 'test' });
  },
  async "a cache's level 2"(site, fail) {
    const l2 = { get: fail, set: fail, delete: fail };
    const cache = coterie.createCache(await site.open('store'), { name: 'plans', load: () => 'free', l2 });
    expect(await cache.get('ann')).toBe('free');
  },
  async 'a health check'(site, fail) {
    const registry = coterie.createRegistry(await site.open('store'));
    await registry.register({ name: 'pay', address: '127.0.0.1', port: 1, checks: [{ type: 'fn', fn: fail }] });
  },
  async "a state machine's apply"(site, fail) {
    const machine = await openMachine(site, { apply: fail });
    await expect(machine.propose('1')).rejects.toMatchObject({ outcome: 'applied' });
  },
};

describe.each(values)('%s', (_, make, text) => {
  const fail = () => {
    throw make();
  };

  test.each(Object.keys(places))('is shown when %s throws it', async (place) => {
    using warnings = collectWarnings();
    await using site = await Site.of(1);
    await places[place]!(site, fail);
    await expect.poll(() => warnings.length, { timeout: 20_000 }).toBeGreaterThan(0);
    expect(warnings.join('\n')).toMatch(text);
    expect(warnings.join('\n')).not.toContain('private');
  });

  test('is in the error of a backup whose stream fails with it', async () => {
    await using site = await Site.of(1);
    const thrown = make();
    const stream = new Writable({ write: (_chunk, _encoding, done) => done(thrown as Error) });
    const message = expect.stringMatching(thrown instanceof Error ? thrown.message : text);
    await expect((await site.open('store')).backup(stream)).rejects.toMatchObject({ code: 'ERR_STORAGE', message });
  });
});
