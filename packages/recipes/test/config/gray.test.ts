import { describe, expect, it } from 'vitest';
import type { ConfigNamespace, GrayRule } from '../../src/index.js';
import { failure } from '../world.js';
import { all, publish, scene, versions } from './scene.js';

const eu = { labels: { zone: 'eu' } };

async function start(namespace: ConfigNamespace, x: unknown, rules: GrayRule[] = [eu], name = 'canary', priority = 0) {
  return namespace.gray.start({ name, draft: (await namespace.draft()).set('x', x), rules, priority, author: 'ann' });
}

describe('selection', () => {
  it('only adds instances when the percentage grows, and returns to the same ones', async () => {
    const { world, editor, follower } = scene();
    await publish(editor, { x: 'main' });
    const gray = await start(editor, 'gray', [{ percent: 5 }]);
    const ids = Array.from({ length: 1_000 }, (_, n) => `pod-${n}`);
    const selectedAt = async (percent: number): Promise<string[]> => {
      await gray.setPercent(percent);
      await world.settle();
      await using view = await follower.follow();
      return ids.filter((instanceId) => view.resolve({ instanceId }).release?.items.x === 'gray');
    };
    const [five, ten] = [await selectedAt(5), await selectedAt(10)];
    expect(Math.abs(five.length - 50)).toBeLessThan(25);
    expect(Math.abs(ten.length - 100)).toBeLessThan(35);
    expect(ten).toEqual(expect.arrayContaining(five));
    expect(await selectedAt(5)).toEqual(five);
    expect([await selectedAt(0), await selectedAt(100)]).toEqual([[], ids]);
  });

  it('requires all conditions of a rule and any of the rules, and prefers the highest priority', async () => {
    const { editor } = scene();
    await start(
      editor,
      'low',
      [{ labels: { zone: 'eu', tier: 'web' } }, { labels: { zone: 'us' }, percent: 0 }, { labels: { test: 'yes' } }],
      'low',
    );
    await start(editor, 'high', [{ labels: { vip: 'yes' } }], 'high', 1);
    const grayOf = async (labels: Record<string, string>) => (await editor.resolve({ labels, instanceId: 'i' })).gray;
    expect(await grayOf({ zone: 'eu' })).toBeUndefined();
    expect(await grayOf({ zone: 'us' })).toBeUndefined();
    expect(await grayOf({ zone: 'eu', tier: 'web' })).toBe('low');
    expect(await grayOf({ test: 'yes' })).toBe('low');
    expect(await grayOf({ test: 'yes', vip: 'yes' })).toBe('high');
  });

  it('can take the percentage of a label instead of the instance id', async () => {
    const { editor } = scene();
    await start(editor, 1, [{ percent: 50, key: 'tenant' }]);
    await using view = await editor.follow();
    const tenants = Array.from({ length: 40 }, (_, n) => `t${n}`);
    const graysOn = (instanceId: string) =>
      tenants.map((tenant) => view.resolve({ instanceId, labels: { tenant } }).gray);
    expect(graysOn('a')).toEqual(graysOn('b'));
    expect(new Set(graysOn('a')).size).toBe(2);
  });

  it('lists the release of each live instance and the reason', async () => {
    const { world, configOf, editor, follower } = scene();
    await publish(editor, { x: 1 });
    const crashing = world.process('c');
    const client = await follower.client({ ...eu, instanceId: 'eu-1' });
    await configOf(crashing).namespace('app').client({ instanceId: 'us-1' });
    await start(editor, 2);
    await world.pass(300);
    expect(await editor.instances()).toEqual([
      { instanceId: 'eu-1', ...eu, version: 2, gray: 'canary', reason: "gray 'canary': label zone=eu", stale: false },
      { instanceId: 'us-1', labels: {}, version: 1, reason: 'main release: no gray rule matches', stale: false },
    ]);
    crashing.kill();
    await world.pass(11_000);
    expect(await editor.instances()).toMatchObject([{ instanceId: 'eu-1' }]);
    await client.close();
    await world.settle();
    expect(await editor.instances()).toEqual([]);
  });

  it('lists an instance again after its session expired', async () => {
    const { world, b, configOf, editor } = scene();
    await configOf(b, { ttlMs: 1_000 }).namespace('app').client();
    b.blocked = true;
    await world.pass(2_000);
    expect(await editor.instances()).toEqual([]);
    b.blocked = false;
    await world.pass(1_000);
    expect(await editor.instances()).toHaveLength(1);
  });
});

describe('overrides', () => {
  it('survive a main release that briefly has the same value, and include deletions', async () => {
    const { world, editor, follower } = scene();
    await publish(editor, { x: 1, old: true });
    const client = await follower.client(eu);
    const draft = (await editor.draft()).set('x', 2).delete('old');
    const gray = await editor.gray.start({ name: 'canary', draft, rules: [eu], author: 'ann' });
    expect((await gray.info())?.behind).toBe(false);
    await publish(editor, { x: 2 });
    await publish(editor, { x: 3, added: true });
    await world.settle();
    expect(client.release?.items).toEqual({ x: 2 });
    expect(await editor.gray.list()).toMatchObject([{ name: 'canary', version: 2, baseVersion: 1, behind: true }]);

    expect(await failure(gray.promote())).toMatchObject({ code: 'ERR_CONFLICT', diff: [{ key: 'x', from: 1, to: 3 }] });
    expect((await gray.promote({ expect: 4 })).items).toEqual({ x: 2, added: true });
    await world.settle();
    expect([client.release?.version, client.reason]).toEqual([5, 'main release']);
    expect([await versions(editor), await versions(editor, true)]).toEqual([
      [5, 4, 3, 1],
      [5, 4, 3, 2, 1],
    ]);
  });

  it('are promoted without erasing later changes to other keys', async () => {
    const { editor } = scene();
    await publish(editor, { x: 1, y: 1 });
    const gray = await start(editor, 2);
    await publish(editor, { y: 2 });
    expect((await gray.promote()).items).toEqual({ x: 2, y: 2 });
  });
});

describe('management', () => {
  it('works from another process, under the name of the acting author', async () => {
    const { world, editor, follower } = scene();
    await publish(editor, { x: 1 });
    const original = await start(editor, 2, [{ percent: 0 }]);
    const client = await follower.client();
    expect(await failure((await follower.gray.open('canary')).abandon())).toMatchObject({ argument: 'author' });
    const gray = await follower.gray.open('canary', { author: 'bob' });
    await gray.setPercent(100);
    await world.settle();
    expect(client.get('x')).toBe(2);
    await gray.abandon({ author: 'cy' });
    await world.settle();
    expect([client.get('x'), client.sequence]).toEqual([1, 4]);
    const actions = (await all(editor.audit())).map(({ actor, action }) => `${actor} ${action}`);
    expect(actions).toEqual(['ann publish', 'ann gray.start', 'bob gray.percent', 'cy gray.abandon']);

    await start(editor, 3);
    expect((await failure(start(editor, 4))).code).toBe('ERR_CONFLICT');
    expect((await failure(original.promote())).code).toBe('ERR_CONFLICT');
  });

  it('does not make a concurrent publish fail', async () => {
    const { editor } = scene();
    const gray = await start(editor, 1, [{ percent: 1 }]);
    const draft = (await editor.draft()).set('y', 1);
    await Promise.all([gray.setPercent(2), draft.publish({ author: 'bob' }), gray.setPercent(3)]);
    expect(await editor.verifyAudit()).toMatchObject({ ok: true, sequence: 4 });
  });
});

describe('automatic rollback', () => {
  it('abandons the gray when the metric stays above the threshold, and ignores a spike', async () => {
    const { world, a, editor } = scene();
    const gray = await start(editor, 1);
    let rate = 0.5;
    const monitor = gray.autoRollback({ metric: () => rate, above: 0.05, forMs: 1_000 });
    await world.pass(800);
    rate = 0;
    await world.pass(300);
    rate = 0.5;
    await world.pass(800);
    expect(await gray.info()).toBeDefined();
    a.fates.push('lost', 'lost', 'lost');
    await world.pass(1_000);
    expect(await monitor.done).toBe('rolled-back');
    expect((await all(editor.audit())).at(-1)).toMatchObject({
      action: 'gray.abandon',
      comment: expect.stringContaining('above 0.05'),
    });
  });

  it('skips samples that fail, and stops when the gray ends or the store closes', async () => {
    const { world, b, editor, follower, logs } = scene();
    const gray = await start(editor, 1);
    const failing = gray.autoRollback({ metric: () => Promise.reject(new Error('no data')), above: 0 });
    const hanging = (await follower.gray.open('canary')).autoRollback({
      metric: () => new Promise(() => {}),
      above: 0,
      author: 'bot',
    });
    await world.pass(1_000);
    await b.close();
    await gray.promote();
    await world.pass(1_000);
    expect([await failing.done, await hanging.done]).toEqual(['ended', 'closed']);
    expect(logs.join()).toContain('no data');
  });
});
