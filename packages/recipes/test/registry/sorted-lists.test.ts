import { expect, test } from 'vitest';
import { consistentHash, leastPending, random, subset, weighted } from '../../src/index.js';
import type { Balancer, Instance } from '../../src/index.js';

const instances = [1, 2, 4, 8, 16].map((weight): Instance => ({
  id: `i${weight}`,
  name: 'x',
  address: 'h',
  port: 1,
  url: 'http://h:1',
  weight,
  status: 'passing',
  meta: {},
}));

test.each<[string, (chance: () => number) => Balancer]>([
  ['consistentHash', () => consistentHash()],
  ['weighted', weighted],
  ['random', random],
  ['leastPending', leastPending],
])('%s picks the same instances if a custom balancer reorders its list in place', (_name, make) => {
  const picks = (reorder: boolean) => {
    let n = 0;
    const inner = make(() => (n % 31) / 31);
    const choose: Balancer['choose'] = (list, hints) =>
      inner.choose(reorder && n > 0 ? (list as Instance[]).reverse() : list, hints);
    // Like a service, `subset` passes the same array each time.
    const balancer = subset(5, { choose }, { of: 'p' });
    return Array.from({ length: 62 }, (_, at) => balancer.choose(instances, { hashKey: String((n = at)) })!.id);
  };
  expect(picks(true)).toEqual(picks(false));
});
