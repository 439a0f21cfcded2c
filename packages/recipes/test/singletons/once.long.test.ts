import { setImmediate as turn } from 'node:timers/promises';
import { createSingletons, type Singleton } from '@coterie/recipes';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { World, type Fate } from '../world.js';

const ttlMs = 10_000;
interface Methods {
  work: (n: number) => Promise<number>;
}

const process = fc.nat(2);
const step = fc.oneof(
  { weight: 8, arbitrary: fc.record({ do: fc.constant('call' as const), process, turns: fc.nat(30) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('give up' as const) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('stop' as const), process }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('close' as const), process }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('break watches' as const), process }) },
  {
    weight: 1,
    arbitrary: fc.record({
      do: fc.constant('lose' as const),
      process,
      fate: fc.constantFrom<Fate>('lost', 'answer-lost'),
    }),
  },
);
const steps = fc.array(fc.tuple(step, fc.nat(15)), { minLength: 10, maxLength: 40, size: 'max' });

test('under any faults of callers and leaders, a call runs at most once and leaves no keys', async () => {
  let answered = 0;
  await fc.assert(
    fc.asyncProperty(steps, async (all) => {
      const world = new World();
      const processes = ['a', 'b', 'c'].map((name) => world.process(name));
      const ran: number[] = [];
      const ended: { readonly n: number; readonly result?: number; readonly outcome?: string | undefined }[] = [];
      const turnsOf: number[] = [];
      const work = async (n: number) => {
        ran.push(n);
        for (let i = 0; i < turnsOf[n]!; i++) await turn();
        return n;
      };
      const serve = ({ kv, clock }: (typeof processes)[number]): Singleton<Methods> =>
        createSingletons(kv, { clock, ttlMs }).singleton<Methods>('x', { work });
      const services = processes.map(serve);
      let giveUp = new AbortController();
      for (const [next, turns] of all) {
        const actor = 'process' in next ? processes[next.process]! : undefined;
        if (next.do === 'call') {
          const n = turnsOf.push(next.turns) - 1;
          services[next.process]!.call('work', n, { signal: giveUp.signal }).then(
            (result) => ended.push({ n, result }),
            (error: unknown) => ended.push({ n, outcome: (error as { outcome?: string }).outcome }),
          );
        } else if (next.do === 'give up') {
          giveUp.abort();
          giveUp = new AbortController();
        } else if (next.do === 'close') {
          void services[next.process]!.close();
          services[next.process] = serve(actor!);
        } else if (next.do === 'stop') {
          Object.assign(actor!, { cut: true, blocked: true });
          await world.pass(1.5 * ttlMs);
          Object.assign(actor!, { cut: false, blocked: false });
        } else if (next.do === 'break watches') actor!.watchesBreak = 1;
        else actor!.fates.push(next.fate);
        for (let i = 0; i < turns; i++) await turn();
      }
      await world.pass(3 * ttlMs);
      expect(ended).toHaveLength(turnsOf.length);
      expect(ran).toHaveLength(new Set(ran).size);
      for (const { n, result, outcome } of ended) {
        if (result !== undefined) expect([result, ran.includes(n)]).toEqual([n, true]);
        if (outcome === 'not-applied') expect(ran).not.toContain(n);
        answered += result === undefined ? 0 : 1;
      }
      expect((await world.keys()).filter((key) => key.includes('/calls/'))).toEqual([]);
      await Promise.all(services.map((service) => service.close()));
    }),
    { numRuns: 60 },
  );
  expect(answered).toBeGreaterThan(50);
});
