import type * as Console from '@coterie/console';
import { createConfig } from '@coterie/recipes';
import { expect, onTestFinished, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { chromiumPath, launch, Tab } from './browser.js';
import { listen, openMember, secrets } from './served-console.js';

const cipher = { keyId: 'k', keys: { k: Buffer.alloc(32, 1) } };
const browserTest = test.skipIf(lacks({ chromium: chromiumPath !== undefined }));

/** Opens the dialog for a new item, as `admin`. Only the built console has the page. */
async function addItem() {
  const built = new URL('../dist/index.js', import.meta.url).href;
  const { createConsole } = (await import(/* @vite-ignore */ built)) as typeof Console;
  const peer = await openMember();
  const browser = await launch();
  onTestFinished(async () => {
    await Promise.all([browser.close(), peer.close()]);
  });
  const tab = await Tab.open(browser, `${await listen(createConsole(peer, { config: { cipher } }))}/`);
  await tab.signIn('admin', secrets.admin);
  await tab.go('config?namespace=pay');
  await tab.button('Add item').click();
  return { peer, tab };
}

browserTest('a pasted secret keeps its line breaks', { timeout: 90_000 }, async () => {
  const { peer, tab } = await addItem();
  const pem = '-----BEGIN KEY-----\nabc\n-----END KEY-----\n';
  const field = tab.dialog.locator('[name=value]');
  await field.fill(pem);
  for (const keys of ['ControlOrMeta+a', 'ControlOrMeta+x']) await field.press(keys);
  await tab.dialog.locator('[name=type]').selectOption('Secret');
  await tab.dialog.locator('[type=password]').press('ControlOrMeta+v');
  await tab.confirm('Add to draft', { key: 'tls' });
  await tab.button('Review and publish').click();
  await tab.confirm('Publish');
  expect((await createConfig(peer, { cipher }).namespace('pay').current())?.items['tls']).toBe(pem);
});

browserTest('unsaved edits outlive a session only for the same user', { timeout: 90_000 }, async () => {
  const { tab } = await addItem();
  await tab.confirm('Add to draft', { key: 'a', value: 'unpublished' });
  for (const [name, drafts] of [
    ['admin', 1],
    ['viewer', 0],
  ] as const) {
    await tab.page.context().clearCookies();
    await tab.signIn(name, secrets[name]);
    await tab.sees('No items yet');
    expect(await tab.card(/Your draft/).count()).toBe(drafts);
  }
});

browserTest('a failed sign-out is reported', { timeout: 90_000 }, async () => {
  const { tab } = await addItem();
  await tab.button('Cancel').click();
  await tab.page.context().setOffline(true);
  await tab.button('Sign out').click();
  await tab.sees('You are still signed in', tab.dialog);
  expect(await tab.page.context().cookies()).toHaveLength(1);
});
