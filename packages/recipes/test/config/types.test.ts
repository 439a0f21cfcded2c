import { expect, expectTypeOf, it } from 'vitest';
import { z } from 'zod';
import { createConfig, type Release, type StandardSchema } from '../../src/index.js';
import { World } from '../world.js';

interface Shop {
  pageSize: number;
  currencies: string[];
  notice?: string | undefined;
}

it('infers the types of items from the schema', async () => {
  const schema: StandardSchema<Shop> = z.object({
    pageSize: z.number(),
    currencies: z.array(z.string()).default([]),
    notice: z.string().optional(),
  });
  const namespace = createConfig(new World().process('a').kv).namespace('shop', { schema });
  await using client = await namespace.client({ report: false });
  using subscription = client.on('currencies', (value) => expectTypeOf(value).toEqualTypeOf<string[] | undefined>());
  expectTypeOf(subscription).toExtend<Disposable>();
  expectTypeOf(client.get('notice')).toEqualTypeOf<string | undefined>();
  expectTypeOf(client.get('notice', '')).toEqualTypeOf<string>();
  // @ts-expect-error the fallback has another type
  client.get('pageSize', '20');
  // @ts-expect-error the schema has no such key
  client.get('pagesize');

  const draft = await namespace.draft();
  // @ts-expect-error the value has another type
  draft.set('pageSize', '20');
  const release = await draft.set('pageSize', 20).publish({ author: 'ann', expect: client.release });
  expectTypeOf(release).toEqualTypeOf<Release<Shop>>();
  expect((await client.changes().next()).value.items).toEqual({ pageSize: 20, currencies: [] });
});
