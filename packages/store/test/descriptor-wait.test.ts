import { toPlainError } from '@coterie/errors';
import { describeShortage } from '@coterie/system';
import { expect, test } from 'vitest';
import { DescriptorWait } from '../src/system-descriptor-wait.js';

test('a wait for a file descriptor is reported as such, and not as a full disk', async () => {
  const wait = new DescriptorWait();
  const reason = await wait.retry(() =>
    wait.reason === undefined ? Promise.reject(new Error('EMFILE')) : Promise.resolve(wait.reason),
  );
  expect(describeShortage(toPlainError(reason)).begun).toBe('the process is out of file descriptors');
});
