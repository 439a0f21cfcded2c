import { expect } from 'vitest';
import { browsedMember, browserTest } from './browsed-member.js';

const key = 'teams/billing/token';
const hourMs = 3_600_000;

browserTest('a new or edited key can get a TTL, and otherwise keeps its own', { timeout: 90_000 }, async () => {
  const { peer, tab } = await browsedMember('billing');
  await tab.go('keys');
  await tab.button('New key').click();
  await tab.checkLooks('new-key');
  await tab.confirm('Create', { key, value: 'one', ttl: '90', unit: 'minutes' });
  await tab.sees('(TTL 90 min)');
  const { lease } = (await peer.get(key))!;
  await tab.button('Edit').click();
  await tab.checkLooks('edit-key');
  await tab.confirm('Save', { value: 'two' });
  expect(await peer.get(key)).toMatchObject({ value: 'two', lease });
  await tab.sees('two');
  await tab.button('Edit').click();
  await tab.submit('Save', { ttl: '0' });
  await tab.sees(/TTL must be/, tab.dialog);
  await tab.confirm('Save', { ttl: '2.5', unit: 'days' });
  await tab.sees('(TTL 2 d 12 h)');
});

browserTest('a TTL is not rounded to whole hours', { timeout: 90_000 }, async () => {
  const { peer, tab } = await browsedMember();
  await peer.put(key, 'one', { ttlMs: 2.5 * hourMs });
  await tab.go(`keys?key=${key}`);
  await tab.sees(/^2 h (29|30) min \(TTL 2 h 30 min\)$/);
  await tab.checkLooks('key');
});
