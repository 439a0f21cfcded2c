import { createRegistry, type InstanceDescription, type Registration, type Service } from '@coterie/recipes';
import { type Process, threeProcesses, type World } from '../world.js';

export const ttlMs = 10_000;

export const registryOf = ({ kv, clock }: Pick<Process, 'kv' | 'clock'>) => createRegistry(kv, { clock, ttlMs });

/** An instance of `pay` by its id. */
export const payment = (id: string, more: Partial<InstanceDescription<object>> = {}): InstanceDescription<object> => ({
  name: 'pay',
  id,
  address: '10.0.0.1',
  port: 80,
  ...more,
});

/** Waits for something while time goes on. */
export async function during<T>(world: World, work: Promise<T>, stepMs = 100): Promise<T> {
  let over = false;
  const ended = work.finally(() => (over = true));
  ended.catch(() => undefined);
  while (!over) await world.pass(stepMs);
  return ended;
}

/** Two processes that serve and one that asks. */
export async function setUp() {
  const { world, a, b, c } = threeProcesses();
  const service = registryOf(c).service('pay');
  await service.ready();
  return { world, a, b, c, service };
}

export const register = (on: Process, id: string, more?: Partial<InstanceDescription<object>>): Promise<Registration> =>
  registryOf(on).register(payment(id, more));

/** Who is picked, of so many times. */
export function picked(service: Service<unknown>, times = 40): string[] {
  const ids = new Set<string>();
  for (let i = 0; i < times; i++) {
    using pick = service.pick();
    ids.add(pick.instance.id);
  }
  return [...ids].sort();
}
