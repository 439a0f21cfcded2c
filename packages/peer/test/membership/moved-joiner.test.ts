import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { startingIdentity } from '../../src/membership/identity-check.js';
import { joinedIdentity } from '../../src/membership/joiner.js';
import { LinkDirectory } from '../../src/network/link-directory.js';

test('a joiner that changes its address before it learns of its admission stores the admitted, old one', () => {
  const empty = startingIdentity(undefined, 'x', new LinkDirectory('b', {}, 'ws://old:1'), new SeededRandom(1));
  const sender = { name: 'a', incarnation: 'a1', state: 'member', uid: 7, names: ['a'] } as const;
  const book = { version: 3, members: [], retired: [] };
  const joined = { type: 'joined', to: empty.incarnation, memberId: 9, founders: [], link: 2000, book } as const;
  expect(joinedIdentity(empty, { ...sender, ...joined }, 'ws://new:1')?.url).toBe('ws://old:1');
});
