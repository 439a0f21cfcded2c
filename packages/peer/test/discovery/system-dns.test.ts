import { expect, test, vi } from 'vitest';
import { SystemDns } from '../../src/discovery/system-dns.js';

const answer = vi.hoisted((): ((found: { address: string }[]) => void)[] => []);
vi.mock('node:dns/promises', () => ({ lookup: () => new Promise((resolve) => answer.push(resolve)) }));

test('at most two lookups of a slow host run in the thread pool, and later calls share the second', async () => {
  const dns = new SystemDns(undefined);
  const lookups: Promise<readonly string[]>[] = [];
  for (let count = 0; count < 5; count++) {
    lookups.push(dns.addresses('orders.test', 4));
    await vi.dynamicImportSettled();
  }
  expect(answer).toHaveLength(2);
  answer[1]!([{ address: '10.0.0.1' }]);
  expect(await Promise.all(lookups.slice(1))).toEqual(Array(4).fill(['10.0.0.1']));
  void dns.addresses('orders.test', 4);
  await vi.dynamicImportSettled();
  expect(answer).toHaveLength(3);
});
