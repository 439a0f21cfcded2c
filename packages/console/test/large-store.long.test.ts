import { fork } from 'node:child_process';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { loadavg } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { lacks } from '@coterie/test-support/requirements';
import { chromiumPath, launch, Tab } from './browser.js';

// COTERIE_CONSOLE_FULL=1 selects the full size, which is measured without an engine thread.
const full = process.env['COTERIE_CONSOLE_FULL'] === '1';
const [keys, instances] = full ? [1_000_000, 10_000] : [12_000, 200];
const fresh = temporaryPaths();

/** Each view, with a text that appears once all its data has arrived. */
const views = {
  cluster: 'serves this page',
  keys: 'folders/',
  'keys?prefix=flat/': 'vvv',
  'keys?prefix=folders/': 'Page 1',
  'keys?key=flat/0': 'vvv',
  coordination: 'lock-0',
  'coordination?tab=elections': 'election-0',
  'coordination?tab=jobs': 'job-0',
  services: `${instances.toLocaleString('en')} passing`,
  'services?service=pay': 'Page 1',
  config: 'by test',
  'config?namespace=pay': 'item-0',
  'config?namespace=pay&tab=rollout': `${instances.toLocaleString('en')} on v30`,
  'config?namespace=pay&tab=releases': 'Page 1',
  'config?namespace=pay&tab=audit': 'v29 → v30',
};

/** Records when the text appears, in ms since the navigation started. */
const stopwatch = `new MutationObserver(() => {
  const text = ${JSON.stringify(views)}[location.hash.slice(2)];
  if (document.body?.textContent.includes(text)) window.openedMs ??= performance.now();
}).observe(document, { childList: true, subtree: true, characterData: true })`;

/** Opens a view from another one, as a click does, and resolves with the time that this took. */
const switchTo = (route: string, text: string): string => `new Promise((resolve) => {
  const startMs = performance.now();
  location.hash = ${JSON.stringify(`/${route}`)};
  new MutationObserver((_, observer) => {
    if (!document.body.textContent.includes(${JSON.stringify(text)})) return;
    observer.disconnect();
    resolve(performance.now() - startMs);
  }).observe(document, { childList: true, subtree: true, characterData: true });
})`;

test.skipIf(lacks({ chromium: chromiumPath !== undefined })).each([!full])(
  'every view of a large store loads only a page (engine thread: %s)',
  { timeout: full ? 1_200_000 : 180_000 },
  async (thread) => {
    const member = fork(new URL('large-member.mjs', import.meta.url), [fresh(), keys, instances, thread].map(String), {
      execArgv: [],
    });
    const ended = once(member, 'exit');
    onTestFinished(async () => {
      member.kill('SIGKILL');
      await ended;
    });
    const [{ port }] = (await Promise.race([once(member, 'message'), ended])) as [AddressInfo];
    expect(member.exitCode).toBeNull();
    await using browser = await launch();
    // Express mounts the console without the trailing slash too.
    const { page } = await Tab.open(browser, `http://127.0.0.1:${port}/ops/console`);
    const sizes = `performance.getEntriesByType('resource').map(({ name, encodedBodySize }) => [name, encodedBodySize])`;
    const files = (await page.evaluate<[string, number][]>(sizes)).filter(([name]) => /\.(js|css)$/.test(name));
    expect(files).toHaveLength(2);
    const bundleBytes = files.reduce((sum, [, bytes]) => sum + bytes, 0);
    expect(bundleBytes).toBeLessThan(200_000);
    const url = page.url();
    await page.addInitScript(stopwatch);
    const report = [`${keys} keys, ${instances} instances, thread: ${thread}; bundle: ${bundleBytes} bytes gzipped`];
    for (const [route, text] of Object.entries(views)) {
      // The query makes it a full page load.
      await page.goto(`${url}?${report.length}#/${route}`);
      const openedMs = (await (
        await page.waitForFunction(() => Reflect.get(globalThis, 'openedMs'))
      ).jsonValue()) as number;
      const calls = (await page.evaluate<[string, number][]>(sizes)).filter(([name]) => name.includes('console-api'));
      const bytes = Math.max(...calls.map(([, size]) => size));
      expect(bytes, route).toBeLessThan(32_000);
      expect(await page.locator('tbody tr').count(), route).toBeLessThanOrEqual(50);
      await page.evaluate(switchTo('coordination?filter=none', 'No name starts'));
      const switchMs = await page.evaluate<number>(switchTo(route, text));
      report.push(`${route}: page load ${openedMs.toFixed(0)} ms, switch ${switchMs.toFixed(0)} ms, ${bytes} bytes`);
    }
    if (full) console.log(`${report.join('\n')}\nload average: ${loadavg()[0]!}`);
  },
);
