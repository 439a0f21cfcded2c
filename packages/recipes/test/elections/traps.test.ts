import { createElections, type Lead, type Leader } from '@coterie/recipes';
import { describe, expect, test } from 'vitest';
import { failure, type Fate, type Process, threeProcesses } from '../world.js';

const ttlMs = 10_000;
const electionOf = <D = unknown>({ kv, clock }: Process) =>
  createElections(kv, { clock, ttlMs }).election<D>('billing');

/** Resolves when the leadership is over, or its work is to stop. */
const over = (lead: Lead) =>
  new Promise<void>((resolve) => {
    if (lead.signal.aborted) resolve();
    else lead.signal.addEventListener('abort', () => resolve(), { once: true });
  });

describe('trap', () => {
  test('2, 3: a campaign fails with ERR_LOCK_LOST when the candidate loses its session', async () => {
    const { world, a, b } = threeProcesses();
    await electionOf(a).campaign();
    const zombie = failure(electionOf(b).campaign());
    await world.settle();
    b.cut = true;
    await world.pass(ttlMs + 200);
    expect((await zombie).code).toBe('ERR_LOCK_LOST');
  });

  test('runWhileLeader does not campaign again after its work has resigned and returned', async () => {
    const { a } = threeProcesses();
    let times = 0;
    const work = async (lead: Lead) => {
      if (times++ === 0) await lead.resign();
      return times;
    };
    expect(await electionOf(a).runWhileLeader(work)).toBe(1);
  });

  test('33: fencing keeps the writes of successive leaders from interleaving', async () => {
    const { world, a, b, c } = threeProcesses();
    const stop = new AbortController();
    const written: string[] = [];
    const work = [a, b, c].map((process, at) =>
      electionOf(process).runWhileLeader(
        async (lead) => {
          for (let n = 0; n < 4 || !lead.signal.aborted; n++) {
            // It goes on after its signal, as bad code does.
            const done = await lead.kv.put('log', `${at}`).catch(() => undefined);
            if (done !== undefined) written.push(`${lead.token} ${done.revision}`);
            await world.settle();
          }
        },
        { signal: stop.signal, drainMs: 60_000 },
      ),
    );
    for (const victim of [a, b, c, a, b]) {
      await world.settle();
      // What it has sent by now arrives when somebody else leads.
      victim.cut = true;
      await world.pass(1.5 * ttlMs);
      victim.cut = false;
      await world.pass(500);
    }
    stop.abort();
    await world.pass(500);
    await Promise.all(work);
    const byRevision = written.map((line) => line.split(' ').map(Number)).sort((x, y) => x[1]! - y[1]!);
    const tokens = byRevision.map(([token]) => token!);
    expect(new Set(tokens).size).toBeGreaterThan(2);
    expect(tokens).toEqual([...tokens].sort((x, y) => x - y));
  });

  test("34: the next leader is elected only after the previous leader's work has ended", async () => {
    const { world, a, b } = threeProcesses();
    const stop = new AbortController();
    const events: string[] = [];
    const first = electionOf(a).runWhileLeader(
      async (lead) => {
        await over(lead);
        await world.pass(2_000);
        events.push('stopped');
      },
      { signal: stop.signal },
    );
    await world.settle();
    void electionOf(b)
      .campaign()
      .then(() => events.push('next'));
    await world.settle();
    stop.abort();
    expect(await first).toBeUndefined();
    await world.settle();
    expect(events).toEqual(['stopped', 'next']);
  });

  test('34: work that never stops delays the next leader by drainMs and one TTL', async () => {
    const { world, a, b } = threeProcesses();
    const stop = new AbortController();
    let stale: Lead | undefined;
    const first = electionOf(a).runWhileLeader(
      (lead) => {
        stale = lead;
        return new Promise<never>(() => undefined);
      },
      { signal: stop.signal, drainMs: 1_000 },
    );
    await world.settle();
    let next: Lead | undefined;
    void electionOf(b)
      .campaign()
      .then((lead) => (next = lead));
    await world.settle();
    stop.abort();
    await world.pass(1_100);
    await expect(first).resolves.toBeUndefined();
    await world.pass(ttlMs - 500);
    expect([next, stale?.held]).toEqual([undefined, true]);
    await world.pass(1_000);
    expect([next?.held, stale?.held]).toEqual([true, false]);
    expect((await failure(stale!.kv.put('k', 'v'))).code).toBe('ERR_LOCK_LOST');
  });

  test('35: a candidate that is aborted before it is elected never runs its work', async () => {
    const { world, a, b } = threeProcesses();
    await electionOf(a).campaign();
    const stop = new AbortController();
    let begun = false;
    const work = electionOf(b).runWhileLeader(
      () => {
        begun = true;
      },
      { signal: stop.signal },
    );
    await world.settle();
    stop.abort();
    expect([await work, begun]).toEqual([undefined, false]);
    await world.settle();
    expect(await world.keys()).toHaveLength(1);
  });

  test('36: a leader whose work always fails does not starve other candidates', async () => {
    const { world, a, b } = threeProcesses();
    const stop = new AbortController();
    const errors: object[] = [];
    const nothing = () => undefined;
    const logger = {
      debug: nothing,
      info: nothing,
      warn: nothing,
      error: (fields: object) => void errors.push(fields),
    };
    const led: string[] = [];
    const poisoned = (process: Process, name: string) =>
      createElections(process.kv, { clock: process.clock, ttlMs, logger })
        .election('billing')
        .runWhileLeader(
          () => {
            led.push(name);
            throw new Error('poison');
          },
          { signal: stop.signal, onError: 'retry' },
        );
    const work = [poisoned(a, 'a'), poisoned(b, 'b')];
    await world.pass(3_000);
    stop.abort();
    expect(await Promise.all(work)).toEqual([undefined, undefined]);
    expect(led.slice(0, 4)).toEqual(['a', 'b', 'a', 'b']);
    expect(errors.length).toBe(led.length);
    expect(led.length).toBeLessThan(20);
  });
});

describe('an election', () => {
  test("passes on the result or error of the leader's work, and resigns", async () => {
    const { world, a } = threeProcesses();
    expect(await electionOf(a).runWhileLeader(() => 7)).toBe(7);
    const error = new Error('mine');
    expect(await failure(electionOf(a).runWhileLeader(() => Promise.reject(error)))).toBe(error);
    expect(await world.keys()).toEqual([]);
  });

  test.each<{ fates: Fate[] }>([
    { fates: ['lost'] },
    { fates: ['answered', 'lost'] },
    { fates: ['answered', 'answer-lost'] },
  ])('campaigns again after a write with an unknown outcome: $fates', async ({ fates }) => {
    const { world, a } = threeProcesses();
    a.fates.push(...fates);
    const work = electionOf(a).runWhileLeader(() => 7);
    await world.pass(1_000);
    expect(await work).toBe(7);
    expect(await world.keys()).toEqual([]);
  });

  test('campaigns again after the leadership was lost', async () => {
    const { world, a, b } = threeProcesses();
    const tokens: number[] = [];
    const work = electionOf(a).runWhileLeader(async (lead) => {
      tokens.push(lead.token);
      if (tokens.length === 1) await over(lead);
      return 'done';
    });
    await world.settle();
    await b.kv.delete({ prefix: '~recipes/election/' });
    a.blocked = true;
    await world.pass(2 * ttlMs);
    a.blocked = false;
    await world.pass(200);
    expect(await work).toBe('done');
    expect(tokens).toHaveLength(2);
  });

  test('reports the leader and its value to observers, and null when there is none', async () => {
    const { world, a, b } = threeProcesses();
    const stop = new AbortController();
    const seen: (Leader<string> | null)[] = [];
    const watching = (async () => {
      for await (const leader of electionOf<string>(b).observe({ signal: stop.signal })) seen.push(leader);
    })();
    await world.settle();
    const lead = await electionOf<string>(a).campaign({ value: 'http://a' });
    await world.settle();
    await lead.proclaim('http://a:2');
    await world.settle();
    await lead.resign();
    await world.settle();
    stop.abort();
    await watching;
    const { token } = lead;
    expect(seen).toEqual([null, { id: 'a', token, value: 'http://a' }, { id: 'a', token, value: 'http://a:2' }, null]);
  });

  test('transfers leadership to a named candidate, ahead of earlier candidates', async () => {
    const { world, a, b, c } = threeProcesses();
    const lead = await electionOf(a).campaign();
    const order: string[] = [];
    const tokens = [lead.token];
    const candidates = [b, c].map(async (process, at) => {
      const next = await electionOf(process).campaign();
      order.push('bc'[at]!);
      tokens.push(next.token);
      await next.resign();
    });
    await world.settle();
    expect((await failure(lead.transferTo('nobody'))).code).toBe('ERR_CONFLICT');
    expect(lead.held).toBe(true);
    await lead.transferTo('c');
    await Promise.all(candidates);
    expect([order, lead.held]).toEqual([['c', 'b'], false]);
    expect(tokens).toEqual([...tokens].sort((x, y) => x - y));
    await world.settle();
    expect(await world.keys()).toEqual([]);
  });

  test("transfers leadership only after the leader's work has stopped", async () => {
    const { world, a, b, c } = threeProcesses();
    const events: string[] = [];
    const stop = new AbortController();
    const work = electionOf(a).runWhileLeader(
      async (lead) => {
        await world.settle();
        await lead.transferTo('c');
        await over(lead);
        await world.settle();
        events.push('stopped');
      },
      { signal: stop.signal },
    );
    await world.settle();
    void electionOf(b)
      .campaign()
      .then(() => events.push('b'));
    void electionOf(c)
      .campaign()
      .then(() => events.push('c'));
    await world.pass(100);
    expect(events).toEqual(['stopped', 'c']);
    stop.abort();
    expect(await work).toBeUndefined();
  });
});
