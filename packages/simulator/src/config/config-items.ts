import type { SeededRandom } from '@coterie/raft/testing';
import type { Draft } from '@coterie/recipes';

/** The namespace that the workload uses. */
export const namespaceName = 'shop';
/** The items that are stored in clear. */
export const plainKeys = ['host', 'port', 'user', 'banner'];
/** All items. */
export const itemKeys = [...plainKeys, 'password'];

/** The secret that belongs to a value of `user`. */
export const passwordOf = (user: unknown): string | undefined =>
  typeof user === 'number' ? `password of ${user}` : undefined;

/** Changes several items together, to a number that no other edit uses. */
export function edit(draft: Draft, number: number, random: SeededRandom): Draft {
  if (random.chance(0.5)) draft.set('host', number).set('port', number);
  else draft.set('user', number).setSecret('password', passwordOf(number)!);
  if (random.chance(0.3)) draft.set('banner', number);
  else if (random.chance(0.4)) draft.delete('banner');
  return draft;
}

/** An instance of the application. Several processes may use the same one, and must then get the same release. */
export interface Instance {
  readonly instanceId: string;
  readonly labels: { readonly zone: string };
}

/** The instances that clients and views act as. */
export const instances: readonly Instance[] = Array.from({ length: 12 }, (_, n) => ({
  instanceId: `instance-${n}`,
  labels: { zone: n % 4 === 0 ? 'eu' : 'us' },
}));
