import fs from 'node:fs';
import { expect, it } from 'vitest';
import { lowestServedLevel, newestFeatureLevel } from '@coterie/kv/commands';
import { openStore, openStoreEngine, type OpenStoreEngine } from '../../src/local/open-store.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();
const dir = fresh();

const restart = { kind: 'add', key: 'n', delta: 1, ttlMs: 60_000, restartTtl: true } as const;
const put = { kind: 'put', key: 'k', value: new Uint8Array(1), prev: false } as const;

/** Opens the store with this `featureLevelMax`, runs a function, and closes the store. */
async function opened(featureLevelMax: number | undefined, use: (open: OpenStoreEngine) => Promise<void>) {
  const open = await openStoreEngine({ dir, featureLevelMax });
  try {
    await open.engine.write(put, {});
    await use(open);
    return open.engine.machine.featureLevel;
  } finally {
    await open.engine.close();
  }
}

it('featureLevelMax refuses commands of a higher level, but does not lower a level already reached', async () => {
  const refused = { code: 'ERR_FEATURE_LEVEL', level: 10, supported: 9, outcome: 'not-applied' };
  const held = await opened(lowestServedLevel, async ({ engine }) => {
    await expect(engine.write(restart, {})).rejects.toMatchObject(refused);
  });
  expect(held).toBe(lowestServedLevel);
  const set = async ({ engine }: OpenStoreEngine): Promise<void> => {
    await engine.write(restart, {});
  };
  expect(await opened(undefined, set)).toBe(newestFeatureLevel);
  // A cap below the current level refuses nothing.
  expect(await opened(lowestServedLevel, set)).toBe(newestFeatureLevel);
});

it.each([0, 1, 8, 9.5, newestFeatureLevel + 1, '1', null])('openStore refuses featureLevelMax: %j', async (value) => {
  const other = fresh();
  const refused = { code: 'ERR_INVALID_ARGUMENT', argument: 'featureLevelMax' };
  await expect(openStore({ dir: other, featureLevelMax: value as number })).rejects.toMatchObject(refused);
  expect(fs.existsSync(other)).toBe(false);
});
