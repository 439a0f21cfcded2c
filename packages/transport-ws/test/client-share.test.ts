import { setImmediate } from 'node:timers/promises';
import { heapLimitBytes } from '@coterie/system';
import { expect, it, vi } from 'vitest';
import { ClientShare } from '../src/clients/client-share.js';

it('a connection that waits for receive memory is retried only when another one releases some', async () => {
  const share = new ClientShare();
  const [first, second] = [{}, {}];
  share.receiving(first, heapLimitBytes() / 8 - 20_000);
  expect(share.receiving(second, 30_000)).toBe(false);
  const retry = vi.fn();
  share.wait(retry);

  share.receiving(second, 30_000);
  await setImmediate();
  expect(retry).not.toHaveBeenCalled();

  share.receiving(first, 20_000);
  await setImmediate();
  expect(retry).toHaveBeenCalledOnce();
  expect(share.receiving(second, 30_000)).toBe(true);
});
