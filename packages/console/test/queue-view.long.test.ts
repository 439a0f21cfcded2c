import { once } from 'node:events';
import { createQueue } from 'coterie';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { browsedCluster } from './browsed-cluster.js';
import { chromiumPath } from './browser.js';

const html = '<img src=x onerror="document.title=1">';
const patiently = { timeout: 30_000 };

describe.skipIf(lacks({ chromium: chromiumPath !== undefined }))("a queue's view", { timeout: 180_000 }, () => {
  const { startAll, stopAll, signedIn } = browsedCluster();
  let client: Awaited<ReturnType<typeof startAll>>;

  beforeAll(async () => {
    client = await startAll();
  }, 120_000);

  afterAll(async () => {
    await client?.close();
    await stopAll();
  });

  test('lists, shows and cancels jobs, whose ids and data stay text', async () => {
    const queue = createQueue(client, { name: 'emails' });
    await queue.add({ to: 'ann' }, { id: 'running' });
    const worker = queue.process((job) => job.progress({ html }).then(() => once(job.signal, 'abort')), {
      closeTimeoutMs: 0,
    });
    onTestFinished(() => worker.close());
    await expect.poll(async () => (await queue.get('running'))?.progress, patiently).toBeDefined();
    const jobs = [
      { id: html, shown: html, data: { html: `</code><script>document.title=1</script>${html}` } },
      { id: 'a\u202eb\nc', shown: 'a\\u202eb\\u000ac', data: 'one\u202etwo\u001b[2J' },
      { id: 'w'.repeat(256), shown: 'w'.repeat(256), data: `${'x'.repeat(200_000)}end` },
    ];
    await queue.addBulk(jobs.map(({ id, data }) => ({ id, data })));
    await queue.addBulk(
      Array.from({ length: 50 }, (_, at) => ({ data: { to: `user${at}@example.com` }, priority: 5 })),
    );
    await queue.add(1, { id: 'later', delayMs: 600_000 });

    const tab = await signedIn('admin', 'coordination?tab=queues');
    await tab.follow('emails');
    await tab.sees('Waiting (53)');
    await tab.row(html).waitFor();
    await tab.checkLooks('waiting');
    await tab.button('Next').click();
    await tab.row('user49@').waitFor();
    expect(await tab.row().count()).toBe(3);
    await tab.button('Previous').click();
    for (const [at, { id, shown, data }] of jobs.entries()) {
      await tab.button(`Show: ${shown}`).click();
      const text = await tab.dialog.locator('pre').innerText();
      expect([JSON.parse(text), text.includes('\u202e')]).toEqual([data, false]);
      expect(await tab.page.locator('main img, dialog img, main script, dialog script').count()).toBe(0);
      await tab.checkLooks(`job-${at}`);
      await tab.confirm('Close');
      await tab.button(`Cancel: ${shown}`).click();
      await tab.confirm('Delete the job');
      expect(await queue.get(id)).toBeUndefined();
    }
    await tab.follow('Active (1)');
    await tab.button('Show: running').click();
    await tab.sees(JSON.stringify({ html }), tab.dialog);
    await tab.checkLooks('active');
    await tab.confirm('Close');
    expect(await tab.button('Cancel: running').count()).toBe(0);
    await tab.follow('Delayed (1)');
    await tab.button('Cancel: later').click();
    await queue.cancel('later');
    await tab.submit('Delete the job');
    await tab.sees('This job has started, was deleted', tab.dialog);
    await tab.checkLooks('cancel');
    await tab.confirm('Cancel');
    for (const [id, text] of [
      ['later', 'No job has this id'],
      ['running', '{"to":"ann"}'],
    ] as const) {
      await tab.page.getByLabel('Job id', { exact: true }).fill(id);
      await tab.page.keyboard.press('Enter');
      await tab.sees(text, tab.dialog);
      await tab.confirm('Close');
    }
  });

  test('limits its counts, and drains after a confirmation, however long that takes', async () => {
    const queue = createQueue(client, { name: 'backlog' });
    await queue.addBulk(Array.from({ length: 10_050 }, (_, data) => ({ data })));
    await queue.add(0, { delayMs: 600_000 });
    const tab = await signedIn('admin', 'coordination?tab=queues');
    await tab.row('backlog', '10,000+').waitFor();
    await tab.checkLooks('queues');
    await tab.follow('backlog');
    await tab.sees('Waiting (10,000+)');
    await tab.button('Drain').click();
    await tab.checkLooks('drain');
    await tab.confirm('Cancel');
    expect((await queue.counts()).waiting).toBe(10_050);

    // The request is held for longer than the page waits for other actions.
    await tab.page.route(
      '**/drain-queue',
      (route) => tab.sees(/Draining for (1[6-9]|[2-9]\d) s/).then(() => route.continue()),
      { times: 1 },
    );
    await tab.button('Drain').click();
    await tab.submit('Drain');
    await tab.sees('Draining for', tab.dialog);
    await tab.checkLooks('draining');
    await tab.confirm('Close');
    await tab.checkLooks('draining-closed');
    await tab.page.getByText('Removed 10,050 jobs.').waitFor({ timeout: 120_000 });
    await tab.sees('This queue has no waiting jobs.');
    await tab.sees('Delayed (1)');
    await tab.button('Drain').click();
    await tab.dialog.getByLabel('Also delete delayed jobs').check();
    await tab.confirm('Drain');
    await tab.sees('Removed 1 job.');
    expect(await queue.counts()).toEqual({ waiting: 0, delayed: 0, active: 0, failed: 0 });
  });
});
