import { describe, expect, it } from 'vitest';
import type { ConfigNamespace, Draft } from '../../src/index.js';
import { failure } from '../world.js';
import { cipher, publish, scene } from './scene.js';

/** The states of one item. Every combination is tried as the base, the draft's edit and the later release. */
const states = ['absent', 'one', 'two', 'three'] as const;
const cases = states.flatMap((base) => states.flatMap((edit) => states.map((later) => ({ base, edit, later }))));

const ways = {
  publish: (_: ConfigNamespace, draft: Draft, expect: number) => draft.publish({ author: 'bob', expect }),
  saved: async (namespace: ConfigNamespace, draft: Draft, expect: number) => {
    await draft.save({ name: 'd', author: 'ann' });
    return (await namespace.drafts.open('d')).publish({ author: 'bob', expect });
  },
  gray: async (namespace: ConfigNamespace, draft: Draft, expect: number) =>
    (await namespace.gray.start({ name: 'g', draft, rules: [{ percent: 1 }], author: 'bob', expect })).promote(),
};

describe.each(Object.entries(ways))('a draft on top of a later release (%s)', (way, release) => {
  it.each(['set', 'setSecret'] as const)('conflicts exactly if it would undo a change of %s', async (setter) => {
    const { a, configOf } = scene({ cipher });
    for (const [at, { base, edit, later }] of cases.entries()) {
      const namespace = configOf(a).namespace(`app${at}`);
      const draftWith = async (state: string): Promise<Draft> => {
        const draft = await namespace.draft();
        return state === 'absent' ? draft.delete('item') : draft[setter]('item', state);
      };
      await (await draftWith(base)).publish({ author: 'ann' });
      const stale = await draftWith(edit);
      await (await draftWith(later)).set('other', 1).publish({ author: 'cy' });
      const outcome = await release(namespace, stale, 2).catch((error: unknown) => error);
      // Two encrypted secrets are compared by their ids, because the publisher may have no cipher.
      const isSealed = way === 'saved' && setter === 'setSecret' && edit !== 'absent';
      const undoes = later !== base && (edit !== later || isSealed);
      const what = JSON.stringify({ base, edit, later });
      expect(outcome, what).toMatchObject(
        undoes ? { code: 'ERR_CONFLICT', diff: [{ key: 'item' }], retryable: false } : { author: 'bob' },
      );
      const { items } = (await namespace.current())!;
      expect([items['item'] ?? 'absent', items['other']], what).toEqual([undoes ? later : edit, 1]);
    }
  });
});

it('refuses a saved draft whose base is no longer stored, because any of its items may have changed', async () => {
  const { editor } = scene({ keep: 1 });
  await publish(editor, { a: 1 });
  await (await editor.draft()).set('a', 2).save({ name: 'old', author: 'ann' });
  await (await editor.draft()).delete('a').publish({ author: 'cy' });
  const draft = await editor.drafts.open('old');
  expect(await failure(draft.publish({ author: 'bob', expect: 2 }))).toMatchObject({
    code: 'ERR_CONFLICT',
    message: expect.stringContaining('no longer stored'),
  });
});

it('checks a draft in the form that 0.9.0 stores', async () => {
  const { editor, store } = scene();
  await publish(editor, { a: 1 });
  const record = '{"format":1,"name":"d","sequence":2,"baseVersion":1,"editor":"ann","at":1,"edits":{"a":{"value":2}}}';
  await store.put('~config/app/draft/d', record);
  await publish(editor, { a: 3 });
  const draft = await editor.drafts.open('d');
  expect((await failure(draft.publish({ author: 'bob', expect: 2 }))).code).toBe('ERR_CONFLICT');
  await publish(editor, { a: 1, b: 1 });
  expect((await draft.publish({ author: 'bob', expect: 3 })).items).toEqual({ a: 2, b: 1 });
});
