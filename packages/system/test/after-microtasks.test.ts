import { setImmediate as turn } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';

test.for(['real', 'faked'])('it runs once after all microtasks, if nextTick is %s at the import', async (kind) => {
  vi.resetModules();
  const nextTick = process.nextTick.bind(process);
  const withheld: (() => void)[] = [];
  const bound = kind === 'real' ? nextTick : (tick: () => void) => withheld.push(tick);
  // The import needs the real function, so only the copy that the module keeps is replaced.
  Object.assign(process.nextTick, { bind: () => bound });
  const { afterMicrotasks } = await import('../src/system-timers.js');
  Reflect.deleteProperty(process.nextTick, 'bind');
  const order: string[] = [];
  const next = turn().then(() => order.push('iteration'));
  afterMicrotasks(() => order.push('after'));
  for (let left = 10; left > 0; left--) await Promise.resolve();
  order.push('microtasks');
  await Promise.all([next, turn()]);
  for (const tick of withheld) tick();
  expect(order).toEqual(kind === 'real' ? ['microtasks', 'after', 'iteration'] : ['microtasks', 'iteration', 'after']);
});
