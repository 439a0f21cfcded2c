import { createQueue, type QueueRetryOptions } from '@coterie/recipes';
import { expect } from 'vitest';
import { browsedMember, browserTest } from './browsed-member.js';

const html = '<img src=x onerror="document.title=1">';
const slowly = { timeout: 90_000 };
const patiently = { timeout: 20_000 };

async function browsedQueue(retries: QueueRetryOptions = {}, account?: 'viewer') {
  const { peer, tab } = await browsedMember(account);
  const queue = createQueue(peer, { name: 'mail', ...retries });
  return {
    tab,
    queue,
    show: (state: string) => tab.go(`coordination?tab=queues&queue=mail&state=${state}`),
    async find(id: string): Promise<void> {
      await tab.page.getByLabel('Job id', { exact: true }).fill(id);
      await tab.page.keyboard.press('Enter');
    },
    /** Lets one attempt of each waiting job throw. */
    async failAll(message: string): Promise<void> {
      const worker = queue.process(() => Promise.reject(new Error(message)));
      await expect.poll(() => queue.counts(), patiently).toMatchObject({ waiting: 0, active: 0 });
      await worker.close();
    },
  };
}

browserTest('Cancel spares a job that has replaced the one shown', slowly, async () => {
  const { tab, queue, show } = await browsedQueue();
  await queue.add('old', { id: 'a' });
  await show('waiting');
  await tab.button('Cancel: a').click();
  await queue.cancel('a');
  await queue.add('new', { id: 'a' });
  await tab.submit('Delete the job');
  await tab.sees('was replaced', tab.dialog);
  expect(await queue.get('a')).toMatchObject({ data: 'new' });
});

browserTest('a long error leaves room for the data, and Show opens that very failure', slowly, async () => {
  const { tab, queue, show, failAll } = await browsedQueue({ attempts: 1 });
  for (const to of ['ann', 'bob']) {
    await queue.add({ to, subject: 'Welcome to the shop', html }, { id: 'a' });
    await failAll(`${html} ${'the mail server refused the message '.repeat(25)}`);
  }
  await show('failed');
  const cell = tab.row('ann').locator('[data-label=Data]');
  expect((await cell.boundingBox())!.width).toBeGreaterThan(200);
  await tab.checkLooks('failed');
  await tab.row('ann').getByRole('button', { name: 'Show: a' }).click();
  for (const text of ['"to":"ann"', `Error: ${html}`, 'job-view.long.test.ts']) await tab.sees(text, tab.dialog);
  expect(await tab.page.locator('main img').count()).toBe(0);
  await tab.checkLooks('failed-job');
  await tab.dialog.getByRole('button', { name: 'Remove job: a' }).click();
  await tab.confirm('Remove');
  expect(await queue.failed()).toMatchObject([{ data: { to: 'bob' } }]);
});

browserTest('a delayed job shows its due time and its last error', slowly, async () => {
  const { tab, queue, show, failAll } = await browsedQueue(
    { attempts: 2, backoff: { type: 'fixed', delayMs: 600_000 } },
    'viewer',
  );
  await queue.add({ to: 'ann' }, { id: 'retried' });
  await failAll(`bounced ${html}`);
  await queue.add({ to: 'bob' }, { id: 'later', delayMs: 9_000_000 });
  await show('delayed');
  await tab.row('later', /in 2 h (29|30) min/).waitFor();
  await tab.row('retried', /in \d+ min/, `Error: bounced ${html}`).waitFor();
  await tab.checkLooks('delayed');
  await tab.button('Show: retried').click();
  for (const text of [/in \d+ min/, `Error: bounced ${html}`]) await tab.sees(text, tab.dialog);
  expect(await tab.page.locator('main img').count()).toBe(0);
  expect(await tab.dialog.getByRole('button').allInnerTexts()).toEqual(['Close']);
  await tab.checkLooks('delayed-job');
});

browserTest('a job that was found by its id has its actions', slowly, async () => {
  const { tab, queue, show, find, failAll } = await browsedQueue({ attempts: 1 });
  await queue.add(1, { id: 'a' });
  await failAll('bounced');
  await show('active');
  await find('a');
  await tab.button('Retry job: a').click();
  await tab.confirm('Retry');
  expect(await queue.get('a')).toMatchObject({ state: 'waiting' });
  await find('a');
  await tab.button('Cancel job: a').waitFor();
  await tab.checkLooks('found');
  await tab.button('Cancel job: a').click();
  await tab.confirm('Delete the job');
  expect(await queue.get('a')).toBeUndefined();
});

browserTest('spaces around an id are ignored, unless a job has them', slowly, async () => {
  const { tab, queue, show, find } = await browsedQueue();
  await queue.addBulk(['a', 'b', ' b'].map((id) => ({ id, data: `job(${id})` })));
  await show('active');
  for (const [typed, id] of [
    [' a ', 'a'],
    [' b', ' b'],
  ] as const) {
    await find(typed);
    await tab.sees(`job(${id})`, tab.dialog);
    await tab.confirm('Close');
  }
});

browserTest("the drain dialog's counts follow the queue", slowly, async () => {
  const { tab, queue, show } = await browsedQueue();
  await queue.add(1);
  await show('waiting');
  await tab.button('Drain').click();
  await tab.dialog.getByLabel('Also delete delayed jobs').check();
  await queue.addBulk([{ data: 2 }, { data: 3, delayMs: 600_000 }]);
  for (const text of ['waiting jobs (now 2)', 'retries (now 1)']) await tab.sees(text, tab.dialog);
  await tab.confirm('Drain');
  await tab.sees('Removed 3 jobs.');
  await tab.sees('This queue has no waiting jobs.');
});

browserTest('a reload keeps the page of a list, and a drain returns to the first', slowly, async () => {
  const { tab, queue, show } = await browsedQueue();
  await queue.addBulk(Array.from({ length: 120 }, (_, at) => ({ data: `job ${at}.` })));
  await show('waiting');
  for (const last of ['job 49.', 'job 99.']) {
    await tab.row(last).waitFor();
    await tab.button('Next').click();
  }
  await tab.sees('Page 3');
  await tab.page.reload();
  await tab.row('job 119.').waitFor();
  await tab.button('Previous').click();
  await tab.row('job 50.').waitFor();
  await tab.button('Drain').click();
  await tab.confirm('Drain');
  await tab.sees('This queue has no waiting jobs.');
});

browserTest('a queue that does not exist says so, and offers no drain', slowly, async () => {
  const { tab, queue, show } = await browsedQueue();
  await show('waiting');
  await tab.sees('No queue has this name');
  expect(await tab.button('Drain').count()).toBe(0);
  await tab.checkLooks('no-queue');
  await queue.add(1, { id: 'first' });
  await tab.row('first').waitFor();
  await tab.button('Drain').waitFor();
});
