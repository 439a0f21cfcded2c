import type { ConfigNamespace } from 'coterie';
import type { Settings } from './settings.js';

/** What happens between the operator's steps. */
export interface Hooks {
  /** Waits until the step has reached every replica. A real operator would also look at error rates here. */
  reached(step: string): Promise<void>;
  killLeader(): Promise<void>;
}

/** The operator's side: moves the service to a new payment provider in steps, and then back. */
export async function rollOut(namespace: ConfigNamespace<Settings>, hooks: Hooks): Promise<void> {
  const initial = (await namespace.draft()).replace({ provider: 'oldpay', timeoutMs: 1_000 });
  const first = await initial.publish({ author: 'ann', comment: 'initial settings' });
  await hooks.reached('published');

  const draft = (await namespace.draft()).set('provider', 'newpay').set('timeoutMs', 2_000);
  const gray = await namespace.gray.start({ name: 'newpay', draft, rules: [{ percent: 10 }], author: 'ann' });
  await hooks.reached('gray at 10 %');

  // The gray is stored in the cluster, so it survives the leader. The next call waits for the election.
  await hooks.killLeader();
  await gray.setPercent(50);
  await hooks.reached('gray at 50 %');

  // Any process can take over a gray by its name.
  const opened = await namespace.gray.open('newpay', { author: 'bob' });
  await opened.promote();
  await hooks.reached('promoted');

  // A rollback publishes the old items as a new release.
  await namespace.rollback({ to: first.version, author: 'bob', reason: 'too many declined payments' });
  await hooks.reached('rolled back');
}
