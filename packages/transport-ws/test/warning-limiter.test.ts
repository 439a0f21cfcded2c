import { expect, it } from 'vitest';
import { WarningLimiter } from '../src/warning-limiter.js';
import { Journal } from './ends.js';

it('a flood of one kind of warning is cut off with a notice, and does not suppress other kinds', () => {
  const journal = new Journal();
  const said = new WarningLimiter(journal);
  for (let i = 0; i < 1_000; i++) said.warn('TLS', `stranger ${i}`, { i }, 'the TLS handshake failed');
  said.warn('secret', 'b', { peer: 'b' }, 'connection refused');
  said.warn('secret', 'b', { peer: 'b' }, 'connection refused');
  const warnings = journal.lines.filter((line) => line.startsWith('warn'));
  expect(warnings).toHaveLength(18);
  expect(warnings.slice(-2)).toEqual([
    'warn further refusals of this kind are not logged for a while {"kind":"TLS","minutes":10}',
    'warn connection refused {"peer":"b"}',
  ]);
});
