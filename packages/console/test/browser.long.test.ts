import fs from 'node:fs';
import { createConfig, createCron, createElections, createLocks, createQueue, createRegistry } from 'coterie';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run } from '../../cli/test/command.js';
import { lacks } from '@coterie/test-support/requirements';
import { browsedCluster } from './browsed-cluster.js';
import { chromiumPath } from './browser.js';
import { secrets } from './served-console.js';

const html = '<img src=x onerror="document.title=1">';
const patiently = { timeout: 30_000 };

// The tests share three `coterie serve` processes, and each continues from the state that the previous one left.
describe.skipIf(lacks({ chromium: chromiumPath !== undefined }))(
  'the console in a browser',
  { timeout: 180_000 },
  () => {
    const { startAll, stopAll, serve, kill, open, signedIn } = browsedCluster();
    let client: Awaited<ReturnType<typeof startAll>>;

    beforeAll(async () => {
      client = await startAll();
    }, 120_000);

    afterAll(async () => {
      await client?.close();
      await stopAll();
    });

    test('signs in and out, and explains empty views', async () => {
      const tab = await open();
      await tab.signIn('admin', 'not the secret');
      await tab.sees('The account or the secret is wrong.');
      await tab.checkAccessibility();
      await tab.signIn('admin', secrets.admin);
      const empty = [
        ['Keys', 'The store has no keys yet.'],
        ['Coordination', 'No lock is held'],
        ['Elections', 'No election has'],
        ['Cron jobs', 'No cron job'],
        ['Queues', 'No queue has'],
        ['Services', 'No service has'],
        ['Configuration', 'No configuration has'],
      ] as const;
      for (const [link, text] of empty) {
        await tab.follow(link);
        await tab.sees(text);
      }
      await tab.button('Switch between light and dark').click();
      await tab.button('Sign out').click();
      await tab.button('Sign in').waitFor();
      expect(await tab.page.locator('html').getAttribute('data-theme')).toBe('dark');
    });

    test('browses, watches, creates, edits and deletes keys, and shows HTML as text', async () => {
      await client.txn({ success: Array.from({ length: 60 }, (_, at) => client.op.put(`users/${100 + at}`, '{}')) });
      await client.withEncoding({ value: 'bytes' }).put('logo', Buffer.from([0xff, 0, 1]));
      const tab = await signedIn('admin', 'keys');
      await tab.row('logo', 'ff 00 01').waitFor();
      await tab.follow('users/');
      await tab.button('Next').click();
      await tab.row('159').waitFor();
      expect(await tab.row().count()).toBe(10);
      await tab.button('Watch changes').click();
      await tab.sees('Waiting for a change.');
      await client.put(`users/${html}`, html, { ttlMs: 600_000 });
      await client.delete('users/159');
      await tab.row('users/159', 'deleted').waitFor();
      await tab.checkAccessibility();
      await tab.follow(`users/${html}`);
      await tab.sees('TTL 10 min');
      expect(await tab.page.locator('pre').innerText()).toBe(html);
      expect(await tab.page.locator('main img').count()).toBe(0);

      await tab.button('Edit').click();
      await client.put(`users/${html}`, 'line 1\r\nline 2');
      await tab.submit('Save', { value: 'lost update' });
      await tab.sees('after you opened it, so nothing was written');
      await tab.checkAccessibility();
      await tab.page.keyboard.press('Escape');
      await tab.row(html).waitFor();
      await tab.button('Edit').click();
      await tab.confirm('Save', { value: 'line 1\nline 3' });
      expect((await client.get(`users/${html}`))?.value).toBe('line 1\r\nline 3');
      await tab.checkAccessibility();

      await tab.button('New key').click();
      await tab.confirm('Create', { key: 'a b&c=#%/ü', value: 'new' });
      await tab.sees('has not changed since it was created');
      // By keyboard. The dialog starts on Cancel, and returns the focus.
      await tab.button('Delete').press('Enter');
      await tab.dialog.waitFor();
      await tab.page.keyboard.press('Enter');
      await tab.dialog.waitFor({ state: 'detached' });
      expect((await client.get('a b&c=#%/ü'))?.value).toBe('new');
      await tab.page.keyboard.press('Enter');
      await tab.dialog.waitFor();
      for (const key of ['Tab', 'Enter']) await tab.page.keyboard.press(key);
      await tab.sees('This key does not exist.');
      expect(await client.get('a b&c=#%/ü')).toBeUndefined();
    });

    test('transfers leadership, shows the death of the leader, and downloads a backup', async () => {
      await client.transferLeadership({ to: 'b' });
      const tab = await signedIn('cluster', 'cluster');
      await tab.row('zone-b', 'leader').waitFor();
      await tab.button('Make leader: c').click();
      await tab.confirm('Make leader');
      await tab.row('zone-c', 'leader', 'healthy').waitFor();
      const ofLeader = await open('c');
      await ofLeader.signIn('viewer', secrets.viewer);
      await ofLeader.sees('3 of 3');
      await kill('c');
      await tab.row('zone-c', 'unreachable', 'unknown').waitFor();
      await tab.row('zone-b', /\d+\.\d+\.\d+.*\d KiB/).waitFor();
      await tab.sees(/^[ab] leads in term/);
      await tab.sees('c led in term');
      await tab.sees("start 'c'", tab.card('Problems'));
      await tab.sees(/\d \/s$/, tab.card('Throughput'));
      await ofLeader.sees('Member c does not answer.');
      await tab.checkAccessibility();

      const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.follow('Download backup')]);
      expect(await run({}, ['verify', await download.path()])).toMatchObject({ code: 0 });
      await serve('c');
      await ofLeader.page.getByText('Disconnected.').waitFor({ state: 'detached' });
      await tab.sees('No problems.');
    });

    test('shows queues and failed jobs, and pauses, retries and removes', async () => {
      const queue = createQueue(client, { name: 'emails' });
      await queue.addBulk([
        { id: html, data: { html } },
        { id: 'large', data: 'x'.repeat(5_000) },
        { data: { to: 'ann' } },
      ]);
      const worker = queue.process(() => Promise.reject(new Error(`bounced ${html}`)));
      await expect.poll(async () => (await queue.counts()).failed, patiently).toBe(3);
      await worker.close();

      const tab = await signedIn('admin', 'coordination?tab=queues');
      await tab.button('Pause: emails').click();
      await tab.confirm('Pause');
      await tab.button('Resume: emails').waitFor();
      expect(await queue.isPaused()).toBe(true);
      await tab.checkAccessibility();
      await tab.follow('emails');
      await tab.row('"to":"ann"', `Error: bounced ${html}`).waitFor();
      await tab.checkAccessibility();
      await tab.button(`Retry: ${html}`).click();
      await tab.confirm('Retry');
      await tab.button('Remove: large').click();
      await tab.confirm('Remove');
      await expect.poll(() => tab.row().count(), patiently).toBe(1);
      await tab.follow('Queues');
      await tab.button('Resume: emails').click();
      await tab.confirm('Resume');
      await tab.row('emails', 'not paused').waitFor();
      expect(await tab.row().locator('td').allInnerTexts()).toEqual([
        'emails',
        'not paused',
        '1',
        '0',
        '0',
        '1',
        'Pause',
      ]);
    });

    test('shows locks, elections, jobs and services, and releases a lock', async () => {
      const mutex = createLocks(client, { ttlMs: 60_000 }).mutex(`orders/${html}`);
      const held = await mutex.acquire();
      const waiting = mutex.acquire();
      await using lead = await createElections(client).election('scheduler').campaign();
      const job = await createCron(client).schedule('digest', '* * * * * *', () => Promise.reject(new Error(html)));
      const instance = { name: 'pay', address: '127.0.0.1', port: 8080 };
      await createRegistry(client).register({ ...instance, id: 'first' });
      await using second = await createRegistry(client).register({ ...instance, id: 'second' });

      const tab = await signedIn('admin', 'coordination');
      await tab.row(html, /token.*requested .* ago, TTL 60 s.*token/).waitFor();
      await tab.checkAccessibility();
      await tab.button(`Release: orders/${html}, token ${held.token}`).click();
      await tab.confirm('Release');
      await using next = await waiting;
      await tab.row(`token ${next.token}`, 'none').waitFor();
      await expect.poll(() => held.signal.aborted, patiently).toBe(true);
      await tab.follow('Elections');
      await tab.row('scheduler', `token ${lead.token}`).waitFor();
      await tab.checkAccessibility();
      await tab.follow('Cron jobs');
      await tab.row('digest', 'failed').waitFor();
      await tab.checkAccessibility();
      await tab.follow('digest');
      await tab.sees(html, tab.card('Runs of digest'));
      await job.close();
      await tab.follow('Services');
      await tab.sees('2 passing');
      await second.setStatus('maintenance');
      await tab.sees('1 maintenance');
      await tab.checkAccessibility();
      await tab.follow('pay');
      await tab.row('first', 'passing').waitFor();
      await tab.page.getByRole('combobox', { name: 'Health' }).selectOption('maintenance');
      await expect.poll(() => tab.row().allInnerTexts(), patiently).toEqual([expect.stringContaining('second')]);
      await tab.page.getByRole('combobox', { name: 'Health' }).selectOption('');
      const checks = [{ type: 'fn', fn: () => Promise.reject(new Error(html)) }] as const;
      const third = await createRegistry(client).register({ ...instance, id: 'third', checks });
      await tab.row('third', 'critical', html).waitFor();
      await tab.checkAccessibility();
      await tab.button('Start maintenance: third').click();
      await tab.confirm('Start maintenance');
      await tab.row('third', 'set by admin').waitFor();
      await expect.poll(() => third.status, patiently).toBe('maintenance');
      await tab.button('Deregister: third').click();
      await tab.confirm('Deregister');
      await tab.row('third').waitFor({ state: 'detached' });
      await tab.follow('Keys');
      await tab.row('logo').waitFor();
      expect(await tab.row('~recipes/').count()).toBe(0);
      await tab.page.getByLabel('Show recipe').check();
      await tab.row('~recipes/').waitFor();
    });

    test('publishes, rolls out and rolls back configuration', async () => {
      const namespace = createConfig(client, { cipher: { keyId: 'k', keys: { k: Buffer.alloc(32, 1) } } }).namespace(
        'pay/prod',
      );
      const tab = await signedIn('admin', 'config');
      const addItem = async (key: string, type: string, value: string): Promise<void> => {
        await tab.button('Add item').click();
        await tab.confirm('Add to draft', { key, type, value });
      };
      await tab.button('New namespace').click();
      await tab.confirm('Continue', { name: 'pay/prod' });
      await addItem('timeoutMs', 'JSON', '1000');
      await addItem('motto', 'Text', html);
      await tab.button('Review and publish').click();
      await tab.confirm('Publish', { comment: html });
      await (await namespace.draft()).setSecret('apiKey', 'hunter2').publish({ author: 'vault' });
      await using canary = await namespace.client({ instanceId: 'canary-1', labels: { tier: 'canary' } });
      await using stable = await namespace.client({ instanceId: 'stable-1' });
      const inUse = () => expect.poll(() => [canary.get('timeoutMs'), stable.get('timeoutMs')], patiently);
      expect(stable.get('motto')).toBe(html);
      await tab.row('apiKey', '••••••••').waitFor();
      expect(await tab.page.content()).not.toContain('hunter2');

      const startGray = async (value: string, fields: Record<string, string>): Promise<void> => {
        await tab.follow('Items');
        await tab.button('Edit: timeoutMs').click();
        await tab.confirm('Add to draft', { value });
        await tab.button('Start gray release').click();
        await tab.sees(value, tab.dialog.locator('ins'));
        await tab.confirm('Start', fields);
        await tab.follow('Rollout');
      };
      await startGray('2000', { name: 'slower', percent: '0', labels: 'tier=canary' });
      await tab.button('Widen').click();
      await tab.confirm('Set percent', { percent: '100' });
      await tab.row('canary-1', 'v3 (gray slower)').waitFor();
      await tab.row('stable-1', 'v2').waitFor();
      await tab.checkAccessibility();
      await tab.button('Promote').click();
      await tab.confirm('Promote');
      await inUse().toEqual([2000, 2000]);
      await startGray('9000', { name: 'slowest', percent: '100' });
      await tab.sees('2 on v5 (gray slowest)');
      await tab.button('Abandon').click();
      await tab.confirm('Abandon');
      await inUse().toEqual([2000, 2000]);

      await tab.follow('Releases');
      await tab.button('Changes: v2').click();
      await tab.sees('••••••••', tab.dialog);
      await tab.confirm('Close');
      await tab.checkAccessibility();
      await tab.button('Roll back: v2').click();
      await tab.confirm('Roll back');
      await inUse().toEqual([1000, 1000]);

      await tab.follow('Items');
      const saveDraft = async (): Promise<void> => {
        await tab.button('Delete: motto').click();
        await tab.button('Save draft').click();
        await tab.confirm('Save', { name: 'cleanup' });
      };
      await tab.button('Delete: timeoutMs').click();
      await tab.button('Undo: timeoutMs').click();
      await saveDraft();
      await tab.button('Discard').click();
      await tab.confirm('Discard');
      await tab.card('Saved drafts').waitFor({ state: 'detached' });
      await saveDraft();
      await tab.card('Saved drafts').waitFor();
      await tab.checkAccessibility();
      await tab.button('Review and publish').click();
      await tab.sees('motto', tab.dialog);
      await tab.checkAccessibility();
      await tab.confirm('Publish');
      expect((await namespace.current())?.items).toEqual({ timeoutMs: 1000 });
      await tab.follow('Audit log');
      await tab.row('admin', 'rollback', 'v4 → v6').waitFor();
      await tab.row('publish', html).waitFor();
      await tab.checkAccessibility();
    });

    test('imports files as people save them, and exports one', async () => {
      const namespace = createConfig(client).namespace('files');
      const tab = await signedIn('admin', 'config?namespace=files');
      const upload = async (name: string, buffer: Buffer, others: string): Promise<void> => {
        await tab.button('Import').click();
        await tab.page.locator('[name=file]').setInputFiles({ name, buffer, mimeType: 'text/plain' });
        await tab.page.locator('[name=others]').selectOption(others);
        await tab.submit('Add to draft');
      };
      await upload('a.json', Buffer.from('{\n"a": 1,\n"a": 2}'), 'keep');
      await tab.sees('duplicate key "a", first defined on line 2');
      await tab.checkAccessibility();
      await tab.confirm('Cancel');
      for (const [name, buffer, others, items] of [
        ['a.json', Buffer.from('\ufeff{"old": 1}\r\n'), 'delete', { old: 1 }],
        ['A.YML', Buffer.from('\ufeffa: [1, ü]\r\n'), 'delete', { a: [1, 'ü'] }],
        ['.env.local', Buffer.from('\ufeffB="x y"\r\n'), 'keep', { a: [1, 'ü'], B: 'x y' }],
        ['b.yaml', Buffer.from('pin: 007\n'), 'delete', { pin: '007' }],
        ['a.properties', Buffer.from('c=é\r\n'), 'delete', { c: 'é' }],
      ] as const) {
        await upload(name, buffer, others);
        if (name === 'b.yaml') {
          await tab.sees('is kept as text');
          await tab.confirm('Close');
        }
        await tab.button('Review and publish').click();
        await tab.confirm('Publish');
        expect((await namespace.current())?.items).toEqual(items);
      }
      await tab.button('Export').click();
      const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.confirm('Download')]);
      expect(download.suggestedFilename()).toBe('files-v5.yaml');
      expect(fs.readFileSync(await download.path(), 'utf8')).toBe('c: "é"\n');
    });

    test('offers no action to a read-only user', async () => {
      await createLocks(client).mutex('held').acquire();
      const tab = await signedIn('viewer', 'cluster');
      const views = {
        ...{
          cluster: 'zone-a',
          'keys?key=logo': 'ff 00 01',
          coordination: 'held',
          'coordination?tab=queues': 'emails',
          'coordination?tab=queues&queue=emails': '{"to":"ann"}',
          'coordination?tab=queues&queue=emails&state=waiting': html,
          'services?service=pay': 'first',
          config: 'pay/prod',
        },
        ...{ 'config?namespace=pay/prod': 'timeoutMs', 'config?namespace=pay/prod&tab=releases': 'restores v2' },
      };
      for (const [route, text] of Object.entries(views)) {
        await tab.go(route);
        await tab.page.locator('.card').getByText(text, { exact: true }).waitFor();
        const labels = await tab.page.locator('main button').allInnerTexts();
        expect(
          labels.filter((label) => !['Go', 'Changes', 'Export', 'Show'].includes(label)),
          route,
        ).toEqual([]);
      }
    });

    test('limits a user to a prefix', async () => {
      await createLocks(client.namespace('teams/billing/')).mutex('invoices').acquire();
      const tab = await signedIn('billing', 'keys');
      await tab.sees('can read only the prefixes below');
      expect(await tab.row().count()).toBe(1);
      await tab.button('New key').click();
      await tab.submit('Create', { key: 'users/1' });
      await tab.sees("may not write the key 'users/1'");
      await tab.confirm('Create', { key: 'teams/billing/rate', value: '19' });
      expect((await client.get('teams/billing/rate'))?.value).toBe('19');
      await tab.go('keys?key=logo');
      await tab.sees("may not read the key 'logo'");
      await tab.follow('Coordination');
      await tab.sees('No access.');
      await tab.page.getByLabel('Key prefix', { exact: true }).fill('teams/billing/');
      await tab.page.keyboard.press('Enter');
      await tab.row('invoices').waitFor();
    });

    test('keeps the key prefix between views, and shows the services of a limited user', async () => {
      const instance = { name: 'tax', id: 'x'.repeat(200), address: '127.0.0.1', port: 80 };
      const billing = client.namespace('teams/billing/');
      await createRegistry(billing).register({ ...instance, zone: 'eu-west-1a', version: '1.2.3-rc-1' });
      const tab = await signedIn('billing', 'coordination?scope=other/');
      const prefix = tab.page.getByLabel('Key prefix', { exact: true });
      for (const [open, expected] of [
        [() => tab.follow('Services'), 'other/'],
        [() => tab.go('cluster').then(() => tab.go('services')), 'teams/billing/'],
      ] as const) {
        await open();
        await tab.card('Registered services').waitFor();
        expect.soft(await prefix.inputValue()).toBe(expected);
      }
      await tab.go('services?scope=teams/billing/&service=tax');
      await tab.row('eu-west-1a').waitFor();
      const heights = await tab.page.evaluate(`['Zone', 'Version', 'Weight']
        .map((label) => document.querySelector('td[data-label=' + label + '] div').offsetHeight)`);
      expect(new Set(heights as number[]).size).toBe(1);
    });

    test('does not call an import without changes a warning', async () => {
      await (await createConfig(client).namespace('same').draft()).set('a', 1).publish({ author: 'ann' });
      const tab = await signedIn('admin', 'config?namespace=same');
      await tab.button('Import').click();
      const file = { name: 'a.json', buffer: Buffer.from('{"a": 1}'), mimeType: 'text/plain' };
      await tab.page.locator('[name=file]').setInputFiles(file);
      await tab.submit('Add to draft');
      await tab.sees('changes no item');
      expect(await tab.dialog.innerText()).toMatch(/^Nothing to import/);
    });

    test('demotes, promotes and removes a member, and keeps showing data without a quorum', async () => {
      const tab = await signedIn('admin', 'cluster');
      for (const [action, role] of [
        ['Demote', 'learner'],
        ['Promote', /voter|leader/],
      ] as const) {
        await tab.button(`${action}: c`).click();
        await tab.confirm(action);
        await tab.row('zone-c', role).waitFor();
      }
      await tab.button('Remove: c').click();
      await tab.confirm('Remove');
      await tab.sees('2 of 2');
      await client.close();
      await kill('b');
      await tab.sees('No quorum.');
      await tab.sees('restart or reconnect a majority');
      // A drain has a long timeout, but must not use it up when it cannot start.
      await tab.go('coordination?tab=queues&queue=emails&state=waiting');
      await tab.button('Drain').click();
      await tab.submit('Drain');
      await tab.dialog.locator('.notice.bad').waitFor();
      await tab.confirm('Cancel');
      await tab.follow('Keys');
      await tab.row('logo', 'ff 00 01').waitFor();
      await tab.checkAccessibility();
    });
  },
);
