import { expect, it } from 'vitest';
import { serve } from './gateway.js';

it("renews, grants and revokes a lease ahead of the application's waiting writes", async () => {
  const { peer, client } = await serve({}, { limits: { openOperations: 1 } });
  const { ID } = await client.call('Lease/LeaseGrant', { TTL: 60 });
  const [count, stop] = [2_000, new AbortController()];
  const puts = Promise.allSettled(Array.from({ length: count }, () => peer.put('k', 'x', { signal: stop.signal })));
  const responses = await Promise.all([
    client.stream('Lease/LeaseKeepAlive').ask({ ID }),
    client.call('Lease/LeaseGrant', { TTL: 60 }),
    client.call('Lease/LeaseRevoke', { ID }),
  ]);
  stop.abort();
  await puts;
  for (const { header } of responses) expect(header.revision).toBeLessThan(count);
});
