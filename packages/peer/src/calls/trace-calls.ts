import { commitChannel } from '@coterie/kv';
import type { Engine } from '../api/engine.js';
import type { Replica } from '../replica/replica.js';

/** Publishes the engine's traced commits in the application's thread, where the subscribers are. Never rejects. */
export async function publishCommits(engine: Engine): Promise<void> {
  try {
    const stream = engine.tracedCommits(null);
    for (let commits = await stream.next(); commits !== undefined; commits = await stream.next())
      for (const commit of commits) commitChannel.publish(commit);
  } catch {
    // The engine has stopped.
  }
}

/** Answers a `get` with `handover`: the key's trace context instead of its entry. */
export function handoverAnswer({ machine, tracer }: Replica, key: string): { revision: number; handover: unknown } {
  return { revision: machine.revision, handover: tracer?.handoverOf(key) };
}
