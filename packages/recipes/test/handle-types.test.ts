import type { Kv } from '@coterie/kv';
import type { CronRun, FencedKv, Lead, Lock, ServedCall, WriteLock } from '@coterie/recipes';
import { expectTypeOf, test } from 'vitest';

test('handle types need no type parameter for a plain Kv', () => {
  expectTypeOf<Lock['kv']>().toEqualTypeOf<FencedKv<Kv>>();
  expectTypeOf<WriteLock['kv']>().toEqualTypeOf<FencedKv<Kv>>();
  expectTypeOf<Lead['kv']>().toEqualTypeOf<FencedKv<Kv>>();
  expectTypeOf<CronRun['kv']>().toEqualTypeOf<FencedKv<Kv>>();
  expectTypeOf<ServedCall['kv']>().toEqualTypeOf<FencedKv<Kv>>();
});
