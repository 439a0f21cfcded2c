import { CoterieError, type Kv } from 'coterie';
import type { ProcessLog } from '../process-log.js';
import type { Change } from '../record.js';
import { fencedPrefix } from './holders.js';
import { registerPrefix } from './registers.js';

/** How far a watch has come. */
export interface Progress {
  revision: number;
}

/** Writes down every change, from where the process before this one had come to. Ends with the store. */
export async function watchAll(kv: Kv, log: ProcessLog, progress: Progress, from: number | undefined): Promise<void> {
  const range = { anyOf: [{ prefix: registerPrefix }, { prefix: fencedPrefix }] };
  for (let fromRevision = from; ;) {
    try {
      const watch = kv.watch(range, { fromRevision });
      const { revision } = await watch.ready;
      log.write({ t: 'watch', from: fromRevision ?? revision + 1 });
      for await (const batch of watch) {
        const events = batch.events.map(({ type, entry }): Change => [entry.key, type === 'put' ? entry.value : null]);
        log.write({ t: 'seen', revision: batch.revision, events });
        progress.revision = batch.revision;
        fromRevision = batch.revision + 1;
      }
      return;
    } catch (error) {
      const { code = String(error) } = error as Partial<CoterieError>;
      if (code === 'ERR_CLOSED' || code === 'ERR_REMOVED') return;
      if (!(error instanceof CoterieError && error.retryable)) {
        log.write({ t: 'fault', text: `a watch from ${fromRevision ?? 'now'} ended with ${code}` });
        return;
      }
    }
  }
}
