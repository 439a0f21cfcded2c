// On a healthy peer, the oldest hook may end the process. Slow application code must not be taken for an outage.
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { createQueue, createSingletons } from '../src/index.js';
import { Site } from './handles/handles.js';
import { block } from './thread/threaded.js';

test('a job that blocks the event loop during the shutdown is recorded before the hook', async () => {
  await using site = await Site.of(1);
  const kv = await site.open('peer', { closeTimeoutMs: 5_000 });
  let stored: string[] | undefined;
  kv.onClose(async () => {
    stored = (await kv.range({ all: true }, { consistency: 'serializable' })).entries.map(({ value }) => value);
  });
  const [emails, pdfs] = ['emails', 'pdfs'].map((name) => createQueue(kv, { name }));
  await Promise.all([new Promise((resolve) => emails!.process(resolve)), emails!.add('welcome')]);
  await sleep(200);
  pdfs!.process(async () => {
    setTimeout(() => void kv.close(), 20);
    await sleep(20);
    for (let slice = 0; slice < 3; slice++) {
      block(200);
      await sleep(1);
    }
    await sleep(50);
  });
  await pdfs!.add('invoice');
  await kv.closed;
  expect(stored!.join()).not.toContain('invoice');
});

test('a slow call that is claimed during the shutdown is answered before the hook', async () => {
  await using site = await Site.of(1);
  const kv = await site.open('client');
  const caller = site.server!;
  const answeredAtHook = new Promise<boolean>((resolve) => kv.onClose(() => resolve(answered)));
  let answered = false;
  const methods = { ping: () => 1, slow: () => sleep(500, 'slow result') };
  await createSingletons(kv).singleton('s', methods).call('ping');
  const service = createSingletons(caller).singleton('s', methods);
  const watch = kv.watch({ all: true });
  const answer = sleep(200).then(() => service.call('slow'));
  void (async () => {
    for await (const batch of caller.watch({ all: true })) answered ||= JSON.stringify(batch).includes('slow result');
  })();
  for await (const batch of watch) if (JSON.stringify(batch).includes('/request')) setImmediate(() => void kv.close());
  await answer;
  expect(await answeredAtHook).toBe(true);
});
