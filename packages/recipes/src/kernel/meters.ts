import { recipeMeterOf, type AnyKv, type LockMeter, type RecipeMeter } from '@coterie/kv';
import { placeIn } from './unfenced.js';

/** The meter that all recipes on this view's store share. */
export function meterOf(kv: AnyKv): RecipeMeter {
  return recipeMeterOf(placeIn(kv).store);
}

/** The meter for a key or prefix of a queue. Queues that are not locks or elections, such as barriers, have none. */
export function lockMeterOf(kv: AnyKv, key: string): LockMeter | undefined {
  const from = key.indexOf('/') + 1;
  const kind = key.slice(from, key.indexOf('/', from));
  const meters: Readonly<Record<string, LockMeter | undefined>> = meterOf(kv).locks;
  return meters[kind === 'singleton' ? 'election' : kind];
}
