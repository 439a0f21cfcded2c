import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { createLocks } from '../../src/index.js';
import { threeProcesses } from '../world.js';
import { counted, held, jobs, queueIn, upTo } from './support.js';

describe('close', () => {
  function warningLog() {
    const warnings: string[] = [];
    const warn = (_: object, text: string) => warnings.push(text);
    return { warnings, logger: { debug() {}, info() {}, warn, error: warn } };
  }

  it('renews the lease until a long job has finished, and takes no other (bull#1415)', async () => {
    const { world, a } = threeProcesses();
    const { runs, handler } = held();
    await queueIn(a).addBulk(jobs(2));
    const worker = queueIn(a).process(handler, { ttlMs: 1_000 });
    await world.settle();
    const closing = worker.close({ timeoutMs: Infinity });
    await world.pass(5_000);
    expect(runs[0]!.job.signal.aborted).toBe(false);
    runs[0]!.finish();
    await closing;
    expect([await queueIn(a).counts(), a.clock.timers.size, a.openWatches]).toEqual([counted({ waiting: 1 }), 0, 0]);
  });

  it.each(['worker', 'store'])(
    'of the %s releases running jobs unchanged at the deadline (pg-boss#303)',
    async (what) => {
      const { world, a, b } = threeProcesses();
      await queueIn(a).addBulk(jobs(3));
      const stored = async () => (await a.kv.range({ all: true })).entries.map(({ key, value }) => [key, value]);
      const before = await stored();
      const handler = ({ signal }: { signal: AbortSignal }) =>
        new Promise((_, reject) => signal.addEventListener('abort', reject));
      const workers = upTo(2).map(() => queueIn(b).process(handler, { closeTimeoutMs: 1_000 }));
      await world.settle();
      const closing = what === 'store' ? b.close() : Promise.all(workers.map((worker) => worker.close()));
      await world.pass(900);
      expect(await queueIn(a).counts()).toEqual(counted({ waiting: 1, active: 2 }));
      await world.pass(200);
      await Promise.all([closing, ...workers.map(({ closed }) => closed)]);
      expect(await stored()).toEqual(before);
    },
  );

  it('of the store fails no job because an earlier hook has closed what the handlers use (kue#469)', async () => {
    const { world, a, b } = threeProcesses();
    await queueIn(a).addBulk(jobs(50));
    const { runs, handler } = held();
    const mutex = createLocks(b.kv, { clock: b.clock });
    queueIn(b).process((job) => mutex.mutex(job.id).run(() => handler(job)), { concurrency: 2 });
    await world.settle();
    const closing = b.close();
    runs[0]!.fail(new Error('aborted'));
    await world.pass(1_200);
    runs[1]!.finish();
    await closing;
    expect(await queueIn(a).counts()).toEqual(counted({ waiting: 50 }));
  });

  it('waits for slow releases as long as they make progress', async () => {
    const { world, a, b } = threeProcesses();
    await queueIn(a).addBulk(jobs(250));
    const before = await world.keys();
    const worker = queueIn(b).process(held().handler, { concurrency: 250 });
    await world.settle();
    b.fates.push('answer-late', 'answer-late', 'answer-late');
    const closing = worker.close({ timeoutMs: 0 });
    for (let batch = 0; batch < 3; batch++) {
      await world.pass(700);
      b.cut = false;
    }
    await closing;
    expect(await world.keys()).toEqual(before);
  });

  it('sends all releases before it revokes the lease, although commits stall', async () => {
    const { world, a, b } = threeProcesses();
    await queueIn(a).addBulk(jobs(150));
    const before = await world.keys();
    const worker = queueIn(b).process(held().handler, { concurrency: 150 });
    await world.settle();
    b.fates.push('answer-late');
    const closing = worker.close({ timeoutMs: 0 });
    await world.pass(1_300);
    await closing;
    b.cut = false;
    await world.settle();
    expect(await world.keys()).toEqual(before);
  });

  it.each(['completed', 'failed', 'retried', 'released'])(
    'does not report a job as lost that was %s, if the answer comes after the revocation',
    async (end) => {
      const { world, a, b } = threeProcesses();
      const { runs, handler } = held();
      const { logger, warnings } = warningLog();
      const hooks: string[] = [];
      await queueIn(a).add(1, { attempts: end === 'retried' ? 2 : 1 });
      const worker = queueIn(b, { logger }).process(handler, {
        onCompleted: () => hooks.push('completed'),
        onFailed: () => hooks.push('failed'),
      });
      await world.settle();
      b.fates.push('answer-late');
      const closing = worker.close({ timeoutMs: 100 });
      if (end === 'completed') runs[0]!.finish();
      else if (end !== 'released') runs[0]!.fail(new Error('bad'));
      await world.pass(1_300);
      await closing;
      b.cut = false;
      await world.settle();
      expect(warnings).not.toContain('the worker lost a job');
      expect(hooks).toEqual(end === 'completed' || end === 'failed' ? [end] : []);
    },
  );

  it('undoes a claim that is in flight', async () => {
    const { world, a, b } = threeProcesses();
    const { runs, handler } = held();
    await queueIn(a).add(1);
    const before = await world.keys();
    b.fates.push('answered', 'answer-late');
    const worker = queueIn(b).process(handler);
    await world.settle();
    const closing = worker.close();
    b.cut = false;
    await closing;
    expect([runs, await world.keys()]).toEqual([[], before]);
  });

  it('does not report a job as lost whose claim is answered after the revocation', async () => {
    const { world, a, b } = threeProcesses();
    const { runs, handler } = held();
    const { logger, warnings } = warningLog();
    await queueIn(a).add(1);
    b.fates.push('answered', 'answer-late');
    const worker = queueIn(b, { logger }).process(handler);
    await world.settle();
    const closing = worker.close();
    await world.pass(1_300);
    await closing;
    b.cut = false;
    await world.settle();
    expect([runs, warnings, await queueIn(a).counts()]).toEqual([[], [], counted({ waiting: 1 })]);
  });

  it('waits for a completion without a quorum only until the lease has expired', async () => {
    const { world, a, b } = threeProcesses();
    const { runs, handler } = held();
    const { logger, warnings } = warningLog();
    await queueIn(a).add(1);
    const worker = queueIn(b, { logger }).process(handler, { ttlMs: 1_000 });
    await world.settle();
    b.cut = true;
    runs[0]!.finish();
    let isClosed = false;
    void worker.close({ timeoutMs: Infinity }).then(() => (isClosed = true));
    await world.pass(2_500);
    expect([isClosed, warnings]).toEqual([true, ['the worker lost a job']]);
    b.cut = false;
  });

  it('does not wait for a completion whose lease was revoked after a failed claim', async () => {
    const { world, a, b } = threeProcesses();
    const { runs, handler } = held();
    await queueIn(a).add(1);
    const worker = queueIn(b).process(handler, { concurrency: 2 });
    await world.settle();
    b.fates.push('answer-lost');
    b.nextAnswerTurns = 200;
    await queueIn(a).add(2);
    while (b.fates.length > 0) await turn();
    b.cut = true;
    runs[0]!.finish();
    for (let turns = 0; turns < 300; turns++) await turn();
    let isClosed = false;
    void worker.close({ timeoutMs: Infinity }).then(() => (isClosed = true));
    await world.pass(2_500);
    expect(isClosed).toBe(true);
    b.cut = false;
  });

  it('ends without a quorum', async () => {
    const { world, a, b } = threeProcesses();
    const { runs, handler } = held();
    await queueIn(a).add(1);
    const worker = queueIn(b).process(handler);
    await world.settle();
    b.cut = true;
    const closing = worker.close({ timeoutMs: 100 });
    await world.pass(1_300);
    await closing;
    expect(runs[0]!.job.signal.aborted).toBe(true);
    b.cut = false;
  });
});
