import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { CoterieError, fromPlainError, retryableCodes, toPlainError } from '@coterie/errors';

describe('CoterieError', () => {
  it('crosses a structured clone with code, fields and outcome', () => {
    const error = new CoterieError('ERR_COMPACTED', { message: 'gone', compactRevision: 7 });
    const back = fromPlainError(structuredClone(toPlainError(error)));
    expect(back).toBeInstanceOf(CoterieError);
    expect(back).toMatchObject({ code: 'ERR_COMPACTED', compactRevision: 7, message: 'gone' });
  });

  it('is retryable if its code is, unless its outcome is unknown', () => {
    expect(new CoterieError('ERR_COMPACTED', { message: 'gone', compactRevision: 7 }).retryable).toBe(false);
    expect(retryableCodes.has('ERR_NO_LEADER')).toBe(true);
    expect(new CoterieError('ERR_NO_LEADER', { message: 'no leader' }).retryable).toBe(true);
    expect(new CoterieError('ERR_NO_LEADER', { message: 'no leader', outcome: 'unknown' }).retryable).toBe(false);
  });

  it('includes its code in its stack and in inspect output, but not in its name', () => {
    const error = new CoterieError('ERR_COMPACTED', { message: 'gone', compactRevision: 7 });
    expect(error.stack).toMatch(/^CoterieError \[ERR_COMPACTED\]: gone\n +at /);
    // As Node prints what nobody caught.
    expect(inspect(error)).toMatch(/^CoterieError \[ERR_COMPACTED\]: gone\n/);
    expect(inspect(error)).not.toContain('outcome');
    expect([error.name, String(error)]).toEqual(['CoterieError', 'CoterieError: gone']);
    const aborted = new CoterieError('ERR_ABORTED', { message: 'no more', outcome: 'unknown' });
    expect(inspect(aborted)).toMatch(/^AbortError \[ERR_ABORTED\]: no more\n[^]*outcome: 'unknown'/);
    expect(aborted.name).toBe('AbortError');
  });
});
