import { createConfig } from '@coterie/recipes';
import { expect } from 'vitest';
import { browsedMember, browserTest, cipher } from './browsed-member.js';
import { secrets } from './served-console.js';

/** Opens the dialog for a new item, as `admin`. */
async function addItem() {
  const { peer, tab } = await browsedMember();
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

/** Shows a namespace whose first release has these items. */
async function withItems(items: Record<string, unknown>) {
  const { peer, tab } = await browsedMember();
  const namespace = createConfig(peer).namespace('pay');
  const publish = async (key: string, value: unknown): Promise<void> => {
    const { version } = await (await namespace.draft()).set(key, value).publish({ author: 'bob' });
    // A saved draft's row has the key too, and a time that may contain the value.
    const row = tab.card(`Items of v${version}`).locator('tbody tr').filter({ hasText: key });
    await row.filter({ hasText: JSON.stringify(value) }).waitFor();
  };
  const edit = async (key: string, value: string): Promise<void> => {
    await tab.button(`Edit: ${key}`).click();
    await tab.confirm('Add to draft', { value });
  };
  await (await namespace.draft()).replace(items).publish({ author: 'ann' });
  await tab.go('config?namespace=pay');
  return { tab, namespace, publish, edit };
}

browserTest.for(['saved', 'unsaved'])('a stale %s draft is a conflict', { timeout: 90_000 }, async (kind) => {
  const key = '<img src=x>';
  const { tab, namespace, publish, edit } = await withItems({ [key]: 1 });
  await edit(key, '2');
  if (kind === 'saved') {
    await tab.button('Save draft').click();
    await tab.confirm('Save', { name: 'older' });
  }
  await publish(key, 3);
  for (const button of ['Review and publish', 'Start gray release', ...(kind === 'saved' ? [] : ['Save draft'])]) {
    await tab.button(button).click();
    await tab.sees(`would overwrite later changes to 'pay': '${key}' changed`, tab.dialog);
    if (button === 'Review and publish') await tab.checkLooks(`stale-${kind}`);
    await tab.confirm('Close');
  }
  expect((await namespace.current())?.items).toEqual({ [key]: 3 });
});

browserTest('edits of the newest values are published on top of other changes', { timeout: 90_000 }, async () => {
  const { tab, namespace, publish, edit } = await withItems({ a: 1, b: 1, c: 1 });
  await edit('a', '2');
  await edit('b', '2');
  await publish('b', 3);
  await publish('c', 3);
  await tab.button('Undo: b').click();
  await edit('b', '4');
  await tab.button('Review and publish').click();
  await tab.confirm('Publish');
  expect((await namespace.current())?.items).toEqual({ a: 2, b: 4, c: 3 });
});

browserTest('a new item gets its type as with config set', { timeout: 90_000 }, async () => {
  const { tab, namespace } = await withItems({ enabled: true, pin: '1' });
  for (const [key, value, refusal] of [
    ['enabled', 'no', 'must be of type boolean'],
    ['retries', '3', 'can be text or of type number: choose the type Text or JSON'],
  ] as const) {
    await tab.button('Add item').click();
    await tab.submit('Add to draft', { key, value });
    await tab.sees(refusal, tab.dialog);
    await tab.checkLooks(`add-${key}`);
    await tab.confirm('Cancel');
  }
  for (const fields of [
    { key: 'enabled', value: 'false' },
    { key: 'pin', value: '2' },
    { key: 'greeting', value: 'hello' },
    { key: 'retries', value: '3', type: 'JSON' },
    { key: 'retries', value: '4' },
    { key: 'zip', value: '3', type: 'Text' },
  ]) {
    await tab.button('Add item').click();
    await tab.confirm('Add to draft', fields);
  }
  await tab.button('Review and publish').click();
  await tab.confirm('Publish');
  const items = { enabled: false, pin: '2', greeting: 'hello', retries: 4, zip: '3' };
  expect((await namespace.current())?.items).toEqual(items);
});
