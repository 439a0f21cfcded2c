import { setTimeout as sleep } from 'node:timers/promises';
import { createConfig, createCron, createElections, createLocks, createRegistry } from 'coterie';
import type { ConfigCipher, Peer } from 'coterie';

/** Stores the sample keys and configuration. Only the first member to get here does so. */
export async function seed(peer: Peer, cipher: ConfigCipher): Promise<void> {
  if (!(await peer.put('demo/seeded-by', peer.name, { ifRevision: 0 })).ok) return;
  const users = Array.from({ length: 120 }, (_, at) => {
    const user = { id: 1000 + at, plan: at % 4 === 0 ? 'team' : 'free', seats: 1 + (at % 7) };
    return peer.op.put(`users/${user.id}`, JSON.stringify(user));
  });
  await peer.txn({ success: users });
  for (const text of ['Welcome', 'Welcome back', 'Maintenance on Sunday, 02:00 UTC']) await peer.put('banner', text);
  await peer.withEncoding({ value: 'bytes' }).put('favicon', Buffer.from('89504e470d0a1a0a0000000d49484452', 'hex'));

  const config = createConfig(peer, { cipher });
  const payments = config.namespace('payments/prod');
  const draft = await payments.draft();
  draft.set('currency', 'EUR').set('timeoutMs', 2000).set('retry', { attempts: 3, backoffMs: 200 });
  await draft.setSecret('apiKey', 'not-a-real-key').publish({ author: 'ann', comment: 'First release' });
  await draft.set('timeoutMs', 3000).publish({ author: 'bob', comment: 'Allow for slow banks' });
  const gray = { name: 'new-checkout', rules: [{ percent: 30 }], author: 'ann', comment: 'One-page checkout' };
  await payments.gray.start({ ...gray, draft: draft.set('checkout', 'one-page') });
  const search = await config.namespace('search/prod').draft();
  await search.set('pageSize', 20).set('fuzzy', true).publish({ author: 'cy' });
}

/** Runs `step` until the process ends. Steps fail while there is no leader. */
function repeat(step: () => Promise<unknown>): void {
  void (async () => {
    for (;;) await step().catch(() => sleep(500));
  })();
}

/** Starts this member's share of the locks, jobs, services, configuration clients and load. */
export async function runSamples(peer: Peer, zone: string, cipher: ConfigCipher): Promise<void> {
  const locks = createLocks(peer);
  repeat(() => locks.mutex('billing/invoices').run(() => sleep(20_000)));
  repeat(() => locks.semaphore('exports', { limit: 2 }).run(() => sleep(15_000)));
  repeat(async () => {
    const lock = await locks.rw('catalog').read();
    await sleep(30_000);
    await lock.release();
  });
  const election = createElections(peer).election('scheduler');
  repeat(() => election.runWhileLeader((lead) => sleep(60_000, undefined, { signal: lead.signal })));

  const cron = createCron(peer);
  await cron.schedule('send-digests', '*/5 * * * * *', async (run) => {
    await sleep(1_500);
    if (run.scheduledAt.getSeconds() === 20) throw new Error('the mail server did not answer');
  });
  await cron.schedule('nightly-report', '0 3 * * *', () => undefined, { tz: 'Europe/Berlin' });

  const registry = createRegistry(peer);
  const payments = createConfig(peer, { cipher }).namespace('payments/prod');
  const address = `10.0.${zone.at(-1)!}.10`;
  for (const at of [1, 2, 3]) {
    const id = `${peer.name}${at}`;
    const checks = id === 'c3' ? [{ type: 'fn' as const, fn: () => false }] : [];
    await registry.register({
      name: 'payments',
      id: `pay-${id}`,
      address,
      port: 8080 + at,
      zone,
      version: '2.4.1',
      checks,
    });
    await payments.client({ instanceId: `pay-${id}`, labels: { zone } });
  }
  await registry.register({ name: 'search', id: `search-${peer.name}`, address, port: 9200, zone, version: '1.9.0' });

  let orders = 0;
  repeat(async () => {
    const key = `orders/${peer.name}-${orders++ % 40}`;
    await peer.put(key, JSON.stringify({ cents: 500 + ((orders * 137) % 9000), state: 'paid' }), { ttlMs: 60_000 });
    await Promise.all([peer.get(key), peer.get('banner')]);
    // A slow wave gives the charts a shape.
    await sleep(70 + 40 * Math.sin(Date.now() / 8_000));
  });
}
