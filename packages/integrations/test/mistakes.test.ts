import { expect, test } from 'vitest';
import { CoterieStore } from 'coterie/express-session';
import { KeyvCoterie } from 'coterie/keyv';
import { CoterieRateLimitStore, CoterieThrottlerStorage, createFastifyRateLimitStore } from 'coterie/rate-limit';
import { coterieDriver } from 'coterie/unstorage';

test.each([
  ['options as for connect-redis', { client: {} }, 'as the first argument'],
  ['options as for rate-limit-redis', { sendCommand: () => undefined }, 'as the first argument'],
  ['a forgotten await', Promise.resolve(), 'await'],
])('every adapter explains %s', (_, kv, remedy) => {
  const explained = { code: 'ERR_INVALID_ARGUMENT', argument: 'kv.get', message: expect.stringContaining(remedy) };
  for (const Adapter of [CoterieStore, KeyvCoterie, CoterieRateLimitStore, CoterieThrottlerStorage])
    expect(() => new Adapter(kv as never, undefined as never)).toThrow(expect.objectContaining(explained));
  for (const create of [createFastifyRateLimitStore, coterieDriver])
    expect(() => create(kv as never)).toThrow(expect.objectContaining(explained));
});
