import { expect, test } from 'vitest';
import type { Identity } from '../../src/data-dir/identity.js';
import { checkIdentity } from '../../src/membership/identity-check.js';
import { LinkDirectory } from '../../src/network/link-directory.js';

test('a changed peer list is refused with the advice to set cluster.join, and is accepted once it is set', () => {
  const founders = ['a', 'b', 'c'].map((name) => ({ name, url: `m://${name}`, incarnation: name }));
  const identity = { clusterId: 'x', name: 'a', founders } as unknown as Identity;
  const peers = new LinkDirectory('a', { a: 'm://a', d: 'm://d' });
  expect(() => checkIdentity(identity, 'x', peers)).toThrow(/recovery.*cluster\.join/);
  expect(() => checkIdentity(identity, 'x', peers, '', { hasJoin: true })).not.toThrow();
});
