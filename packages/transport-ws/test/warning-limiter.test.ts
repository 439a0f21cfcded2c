import { expect, it } from 'vitest';
import { WarningLimiter } from '../src/warning-limiter.js';
import { Journal } from './ends.js';

it('whoever fills the log with one mistake silences nobody who makes another, and the log says that it is full', () => {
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
