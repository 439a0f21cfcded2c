import { lacks } from '@coterie/test-support/requirements';
import { createConfig } from 'coterie';
import { expect, onTestFinished, test } from 'vitest';
import { browsedCluster } from './browsed-cluster.js';
import { chromiumPath } from './browser.js';

const { startAll, stopAll, signedIn } = browsedCluster();

test.skipIf(lacks({ chromium: chromiumPath !== undefined }))(
  'the cluster view shows a refused release as text, until it is rolled back',
  { timeout: 180_000 },
  async () => {
    onTestFinished(stopAll);
    await using client = await startAll();
    const message = 'expected <b>a number</b>';
    const validate = (value: unknown) =>
      typeof (value as { feePercent: unknown }).feePercent === 'number'
        ? { value: value as object }
        : { issues: [{ path: ['feePercent'], message }] };
    const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
    const editor = createConfig(client).namespace('pay/prod');
    await (await editor.draft()).set('feePercent', 1).publish({ author: 'ann' });
    await createConfig(client, { logger: false }).namespace('pay/prod', { schema }).client();
    const tab = await signedIn('viewer', 'cluster');
    await tab.sees('No problems.');
    await (await editor.draft()).set('feePercent', '12').publish({ author: 'ann' });
    await tab.sees("1 instance refuses a release of 'pay/prod'.");
    await tab.sees(`feePercent: ${message}`);
    expect(await tab.page.getByText('No problems.').count()).toBe(0);
    await tab.checkAccessibility();
    await editor.rollback({ to: 1, author: 'ann' });
    await tab.sees('No problems.');
  },
);
