import { createConfig } from '@coterie/recipes';
import { gatewayHostOf } from '@coterie/peer/gateway';
import type { Kv } from '@coterie/kv';
import { expect, test, vi } from 'vitest';
import { RefusedReleases } from '../src/api/refused-releases.js';
import { limits } from '../src/limits.js';
import { openMember, visit } from './served-console.js';

const validate = (value: unknown) =>
  typeof (value as { fee: unknown }).fee === 'number'
    ? { value: value as object }
    : { issues: [{ path: ['fee'], message: 'expected a number' }] };
const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;

const report = (kv: Kv, key: string, fields: object) =>
  kv.put(`~config-instances/${key}`, JSON.stringify({ instanceId: key, ...fields }));

test('the problems list a refused release for users who may read the reports, until it is rolled back', async () => {
  await using peer = await openMember();
  const editor = createConfig(peer).namespace('pay/prod');
  const publish = async (fee: unknown) => (await editor.draft()).set('fee', fee).publish({ author: 'ann' });
  await publish(1);
  const checked = createConfig(peer, { logger: false }).namespace('pay/prod', { schema });
  await Promise.all([checked.client(), checked.client(), editor.client()]);
  // Each visit is to a new console, which has no earlier result.
  const problems = async (account: 'viewer' | 'billing') =>
    (await (await (await visit(peer)).signIn(account)).read('cluster')).problems;
  expect(await problems('viewer')).toEqual([]);
  await publish('12');
  const title = "2 instances refuse a release of 'pay/prod'";
  const remedy = expect.stringMatching(/^release 2 of 'pay\/prod' .* fee: expected a number\. .*oll back/);
  await expect.poll(() => problems('viewer'), { timeout: 20_000 }).toEqual([{ title, remedy }]);
  expect(await problems('billing')).toEqual([]);
  await editor.rollback({ to: 1, author: 'ann' });
  await expect.poll(() => problems('viewer'), { timeout: 20_000 }).toEqual([]);
}, 60_000);

test('malformed reports are skipped, and the list and its texts are bounded', async () => {
  await using peer = await openMember();
  await peer.put('~config-instances/a/1', '"problem"');
  await report(peer, 'a/2', { problem: null });
  await report(peer, 'a/3', { labels: { problem: 'none' } });
  await report(peer, 'no-folder', { problem: 'why' });
  await report(peer, 'b/1', { problem: 'x'.repeat(100_000), gray: 'canary' });
  await Promise.all(Array.from({ length: 30 }, (_, at) => report(peer, `c${at}/1`, { problem: 'why' })));
  const { problems } = await (await visit(peer, { open: true })).read('cluster');
  expect(problems).toHaveLength(limits.pageGroups);
  expect(problems[0]).toEqual({
    title: "1 instance refuses a release of 'b'",
    remedy: expect.stringMatching(/^x{1,1024}….*bandon the gray release/),
  });
});

test('all polls share one search, which stops at its limit', async () => {
  await using peer = await openMember();
  const padding = 'x'.repeat(limits.readBytes);
  const fitting = limits.scanBytes / limits.readBytes;
  await Promise.all(Array.from({ length: 2 * fitting }, (_, at) => report(peer, `a/${at}`, { padding })));
  const { engine } = gatewayHostOf(peer);
  const range = vi.fn(engine.range.bind(engine));
  const refused = new RefusedReleases({ range }, () => 0);
  await Promise.all([refused.list(), refused.list()]);
  await refused.list();
  expect(range).toHaveBeenCalledTimes(fitting);
});
