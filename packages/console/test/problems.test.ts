import type { PeerStatus } from '@coterie/peer';
import { expect, test } from 'vitest';
import { problemsOf } from '../src/api/problems.js';
import type { Member } from '../src/protocol.js';

test.each([
  [{ reason: 'second-cluster' }, 'Why. See docs/operations/backup.md.'],
  [{}, 'Why. See docs/operations/integrity.md.'],
])('refused writes with the fields %o point to their own guide', (fields, remedy) => {
  const doubt = { code: 'ERR_CORRUPT', message: 'Why', retryable: false, fields };
  const status = { state: 'ready', quotas: [], doubt } as unknown as PeerStatus;
  expect(problemsOf(status, [], () => true)).toMatchObject([{ remedy }]);
});

test('warns exactly when one more failure of a voter would end the quorum', () => {
  const status = { state: 'ready', quotas: [] } as unknown as PeerStatus;
  const warned: string[] = [];
  for (let voters = 1; voters <= 5; voters++)
    for (let up = 1; up <= voters; up++) {
      const members = Array.from({ length: voters }, (_, at) => ({ role: at ? 'voter' : 'leader', healthy: at < up }));
      const problems = problemsOf(status, [...members, { role: 'learner', healthy: true }] as Member[], () => true);
      if (problems.some(({ title }) => title === 'No further voter may fail')) warned.push(`${up} of ${voters}`);
    }
  expect(warned).toEqual(['2 of 2', '2 of 3', '3 of 4', '3 of 5']);
});
