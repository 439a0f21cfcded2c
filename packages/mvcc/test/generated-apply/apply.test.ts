// Runs random logs against apply, with limits so low that one transaction can cross them in both directions.
//
// - After each command, outcomes, keys, leases and job marks equal those of a naive model, and counts and quotas equal
//   a recount. A refused command changes nothing.
// - After each entry, a warm replica agrees with the last release, and with a replica that starts from the encoded
//   state and has only what it prefetched. Some logs are also replayed on the real store, with checkpoints and
//   restarts.
// - The run fails if a limit was never reached, which means that relaxing it changed no entry's result.
import './small-limits.js';
import { setImmediate } from 'node:timers/promises';
import { newestFeatureLevel } from '@coterie/kv/commands';
import { expect, test } from 'vitest';
import { drawPlan, type Plan } from './plan.js';
import { loadReleasedMachine } from './replicas.js';
import { Coverage, runPlan } from './run-plan.js';
import { shrink } from './shrink.js';

const commands = Number(process.env['COTERIE_APPLY_COMMANDS'] ?? 7_000);
const firstSeed = Number(process.env['COTERIE_APPLY_SEED'] ?? 1);

/** Besides every limit, a run must have covered each of these. */
const required = [
  'put',
  'delete',
  'add',
  'txn',
  'compact',
  'grantLease',
  'revokeLease',
  'renewLeases',
  'attachLease',
  'setQuota',
  'removeQuota',
  'countQuota',
  'raiseLevel',
  'raiseRevision',
  'expireLeases',
  'openSession',
  'touch',
  'skip',
  'endSession',
  'closeSession',
  'unreadable',
  'garbage',
  'postponed',
  ...Array.from({ length: newestFeatureLevel }, (_, at) => `level ${at + 1}`),
  'rise to level 8',
  `rise to level ${newestFeatureLevel}`,
  'leaseKeys and back',
  'ttlKeys and back',
  'a quota and back',
  'restartTtl sets a TTL',
  'restartTtl replaces a lease',
  'a refunded counter stays permanent',
  'a refunded counter gets a TTL',
  'a job returns',
  'a job returns past a quota',
  'a key with the name of a job ends',
];

const released = loadReleasedMachine();
const failureOf = (plan: Plan, coverage?: Coverage) =>
  runPlan(plan, released, coverage).then(
    () => undefined,
    (error: unknown) => error as Error,
  );
const ruleOf = (error: Error | undefined) => error?.message.split(/[\n({]/)[0];

test(
  `apply matches a naive model, and replicas agree, for ${commands} random commands at small limits`,
  { timeout: 60_000 + 5 * commands },
  async () => {
    const coverage = new Coverage();
    for (let seed = firstSeed; coverage.commands < commands; seed++) {
      const rule = ruleOf(await failureOf(drawPlan(seed), coverage));
      await setImmediate();
      if (rule === undefined) continue;
      const plan = await shrink(drawPlan(seed), async (smaller) => ruleOf(await failureOf(smaller)) === rule);
      const lines = [
        `COTERIE_APPLY_SEED=${seed}, level ${plan.level}: ${rule}`,
        ...plan.entries.map((each) => JSON.stringify(each)),
      ];
      throw new Error(lines.join('\n'), { cause: await failureOf(plan) });
    }
    if ('COTERIE_APPLY_COMMANDS' in process.env) console.log(Object.fromEntries([...coverage.counts].sort()));
    expect([...coverage.unreached], 'limits that were never reached').toEqual([]);
    expect(
      required.filter((event) => !coverage.counts.has(event)),
      'cases that never occurred',
    ).toEqual([]);
  },
);
