import { newestFeatureLevel } from '@coterie/kv/commands';
import { expect, test } from 'vitest';
import { stateOf, sweepRecovery, sweepRestore } from './offline-faults.js';
import { OfflineMachine } from './offline-machine.js';

test('a killed recovery can be run again', () => sweepRecovery({ dies: 'kill', when: 'after' }, 19), 60_000);

test('a recovery that fails with EIO leaves the member unchanged', () => sweepRecovery({ code: 'EIO' }, 17), 60_000);

test('a recovery fails with ERR_FEATURE_LEVEL and changes nothing if the log needs a newer build', async () => {
  const machine = await new OfflineMachine().survivor(3, newestFeatureLevel + 1);
  const before = await stateOf(machine);
  const error = await machine.done(machine.recover()).catch((thrown: unknown) => thrown);
  expect(await stateOf(machine)).toEqual(before);
  expect(error).toMatchObject({ code: 'ERR_FEATURE_LEVEL', message: expect.stringMatching(/entry 5 .*--offline/) });
});

test('a restore can be run again after a power loss', () => sweepRestore({ dies: 'power', when: 'after' }, 3), 60_000);
