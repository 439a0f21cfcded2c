import * as coterie from '../../src/index.js';
import { session, type App } from './app.js';
import type { Run, Scenario, Scenarios } from './run.js';

const queueOf = ({ randomBytes }: Run, { kv }: App) => coterie.createQueue<string>(kv, { name: 'q', randomBytes });
const idsOf = (name: string, length: number): string[] => Array.from({ length }, (_, at) => `${name}-${at}`);

/** `a` drains a backlog of several transactions. `b` has a worker if `hasWorker`, and adds a job meanwhile. */
function draining(delayed: boolean, hasWorker: boolean): Scenario {
  return async (run) => {
    const queue = queueOf(run, run.b);
    const waiting = idsOf('waiting', 120);
    const later = idsOf('later', 3);
    await queue.addBulk(waiting.map((id, at) => ({ id, data: id, priority: at % 3 })));
    await queue.addBulk(later.map((id) => ({ id, data: id, delayMs: 600_000 })));
    const ran = new Set<string>();
    const handler = async ({ id }: { id: string }): Promise<void> => {
      ran.add(id);
      await run.sleep(1);
    };
    const worker = hasWorker ? await run.b.open(() => queue.process(handler, session)) : undefined;
    let error: coterie.CoterieError | undefined;
    const removed = await run.a.try(async () => {
      try {
        return await queueOf(run, run.a).drain({ delayed });
      } catch (thrown) {
        error = thrown as coterie.CoterieError;
        throw thrown;
      }
    });
    await queue.add('new', { id: 'new', delayMs: 600_000 });
    await worker?.close();
    return async () => {
      await run.sleep(100);
      const left = [...(await queue.list('waiting', { limit: 200 })), ...(await queue.list('delayed'))];
      const stored = new Set(left.map(({ id }) => id));
      const gone = [...waiting, ...later].filter((id) => !stored.has(id) && !ran.has(id)).length;
      run.check(stored.has('new'), 'a job that is added later stays');
      run.check(delayed || later.every((id) => stored.has(id)), 'delayed jobs stay');
      if (error === undefined) {
        run.check(removed === gone, `drain returns ${removed}, and ${gone} jobs are gone without a run`);
        run.check(stored.size === (delayed ? 1 : 1 + later.length), 'no job is left');
      } else {
        run.check(gone === 0 || error.outcome === 'unknown', `${error.code} admits that jobs may be removed`);
        run.check(Number(/at least (\d+)/.exec(error.message)?.[1] ?? 0) <= gone, 'an error counts only removed jobs');
      }
      const again = await queue.addBulk([...waiting, ...later].map((id) => ({ id, data: id })));
      const isRight = again.every(({ id, added }) => added !== stored.has(id));
      run.check(isRight, 'an id is in use exactly while its job is stored');
    };
  };
}

/** `a` reads pages and a limited count. It repeats a call that has failed, with the same cursor. */
const listing: Scenario = async (run) => {
  const { a, b } = run;
  const ids = idsOf('job', 5);
  await queueOf(run, b).addBulk(ids.map((id) => ({ id, data: id })));
  const queue = queueOf(run, a);
  const listed: coterie.ListedJob<string>[] = [];
  for (let pages = 0; pages < 4; pages++)
    listed.push(...((await a.persist(() => queue.list('waiting', { limit: 2, after: listed.at(-1)?.cursor }))) ?? []));
  const counts = await a.persist(() => queue.counts({ limit: 3 }));
  return () => {
    const expected = a.isClosing ? ids.slice(0, listed.length) : ids;
    run.check(listed.map(({ data }) => data).join() === expected.join(), 'each job is listed once, in order');
    run.check(counts === undefined ? a.isClosing : counts.waiting === 3, 'a count stops at its limit');
  };
};

export const backlogScenarios: Scenarios = {
  'createQueue: drain': draining(false, false),
  'createQueue: drain with delayed jobs, beside a worker': draining(true, true),
  'createQueue: list, and a limited count': listing,
};
