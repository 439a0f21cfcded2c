import type { CommittedEntry } from '@coterie/raft';
import type { MvccStateMachine } from '../../src/machine.js';

/** Applies an entry as a driver does, repeating `prepare` after each load. @param until runs the pending loads */
export async function applyEntry(
  machine: MvccStateMachine,
  entry: CommittedEntry,
  until: (ready: Promise<void>) => Promise<void>,
): Promise<void> {
  for (let asked = 0; ; asked++) {
    if (asked > 100) throw new Error(`entry ${entry.index} never becomes ready`);
    let loaded = (): void => undefined;
    const ready = new Promise<void>((resolve) => (loaded = resolve));
    if (machine.prepare(entry, loaded)) break;
    await until(ready);
  }
  machine.apply(entry);
}
