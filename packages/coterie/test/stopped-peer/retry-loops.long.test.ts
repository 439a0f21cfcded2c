import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, test } from 'vitest';
import { createLocks, type Kv, type Peer } from '../../src/index.js';
import { kinds, lacking, Site, type Kind } from '../handles/handles.js';
import { calls, peerCalls, rules, type Row } from './calls.js';
import { openScene, stops } from './stops.js';
import { lasting, subjectsOn } from './subjects.js';

/** A call that takes this long is waiting, and so lets the event loop run. */
const waitingMs = 20;
const rounds = 5;

/** Whether a loop that repeats the call at each failure, or a stream at each end, keeps other callbacks waiting. */
async function starves<S>([rule, start]: Row<S>, subjects: S): Promise<boolean> {
  const isStream = [rules.observer, rules.listener, rules.worker].some((each) => each === rules[rule]);
  const repeats = (): Promise<boolean> | false => {
    try {
      const ended = Promise.resolve(start(subjects)).then(
        () => isStream,
        () => true,
      );
      return Promise.race([ended, sleep(waitingMs, false)]);
    } catch {
      // A method that throws synchronously cannot wait.
      return false;
    }
  };
  // The first round may wait for something that later ones find ready.
  if (!(await repeats())) return false;
  let hasRun = false;
  setImmediate(() => (hasRun = true));
  for (let round = 0; round < rounds; round++) if (!(await repeats())) return false;
  return !hasRun;
}

/** Opens every recipe, stops the store, and returns the calls whose loops starve the process. */
async function starving(
  kind: Kind | 'test cluster',
  kv: Peer,
  dir: string,
  stop: () => Promise<unknown>,
): Promise<string[]> {
  const subjects = await subjectsOn(kv, dir);
  const fenced = (await createLocks(kv, lasting).mutex('fence').acquire()).kv as Kv;
  await stop();
  const found: string[] = [];
  for (const [name, row] of Object.entries(calls)) {
    if (await starves(row, subjects)) found.push(name);
    const isFenced = name.startsWith('kv.');
    if (isFenced && (await starves(row, { ...subjects, kv: fenced }))) found.push(`${name} of a lock`);
  }
  for (const [name, row] of Object.entries(peerCalls)) {
    const lacks = lacking[name.split('.')[0]!]?.some((each) => each === kind) === true;
    if (!lacks && (await starves(row, kv))) found.push(name);
  }
  return found;
}

describe('a retry loop lets the event loop run', { timeout: 180_000 }, () => {
  test.for(kinds)('on a closed %s', async (kind, { expect }) => {
    await using site = await Site.of(1);
    const kv = (await site.open(kind, { logger: false })) as unknown as Peer;
    expect(await starving(kind, kv, site.dir, () => kv.close())).toEqual([]);
  });

  test('on a store that has lost its directory', async ({ expect }) => {
    await using site = await Site.of(1);
    const kv = (await site.open('store', { logger: false })) as unknown as Peer;
    const fail = async (): Promise<void> => {
      fs.rmSync(site.options(0).dataDir, { recursive: true, maxRetries: 5 });
      expect(await kv.closed).toMatchObject({ reason: 'failed' });
    };
    expect(await starving('store', kv, site.dir, fail)).toEqual([]);
  });

  const failures = Object.entries(stops).filter(
    ([what, { effect, prepare }]) => (effect === 'failed' && !prepare) || what.startsWith('has a member'),
  );
  for (const [what, { handles, run, effect }] of failures)
    test.for(handles)(`if a %s ${what}`, async (kind, { expect }) => {
      await using scene = await openScene(kind);
      const stop = async (): Promise<void> => {
        await run(scene, () => undefined);
        let stopped = effect !== 'failed';
        if (!stopped) void scene.kv.closed.then(() => (stopped = true));
        do await scene.pass(50);
        while (!stopped);
      };
      expect(await starving(kind as Kind, scene.kv, scene.dir, stop)).toEqual([]);
    });
});
