import type { CallControl } from '../../engine/engine.js';
import { defaultKvLimits } from '../limits.js';
import { Pacer } from '../runtime/pacing.js';
import { systemScheduler, type KvClock } from '../runtime/system-time.js';
import { CallOrder } from './call-order.js';

const ordersByStore = new WeakMap<object, CallOrder>();

/**
 * Runs an update through an application's own `Kv` after this process's earlier ones of its key.
 *
 * @param probe a read that fails as the update would in an outage
 */
export async function inTurn<T>(
  { store, key, clock, ...control }: CallControl & { store: object; key: string; clock: KvClock },
  probe: () => Promise<unknown>,
  update: () => Promise<T>,
): Promise<T> {
  const order = ordersByStore.get(store) ?? new CallOrder(new Pacer(clock, systemScheduler), defaultKvLimits);
  ordersByStore.set(store, order);
  // No read uses this order, so nothing needs the revision.
  const steps = async () => ({ revision: 0, updated: await update() });
  return (await order.inTurn({ key, kind: 'update', control, probe }, steps)).updated;
}
