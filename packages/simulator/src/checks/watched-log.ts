import type { AppendBatch, LoadedLog } from '@coterie/raft';
import type { MemberLog } from '@coterie/peer/parts';
import { through } from '../through.js';

/** Observes the calls to a log. */
export interface LogListener {
  loaded(log: LoadedLog): void;
  /** @returns a function that is called when the batch is durable, before the batch's own callback */
  appended(batch: AppendBatch): () => void;
}

/** Wraps a log with a listener, without changing its behaviour. */
export function watchedLog(log: MemberLog, listener: LogListener): MemberLog {
  return through(log, {
    load: () => {
      const loaded = log.load();
      listener.loaded(loaded);
      return loaded;
    },
    loadEnd: async (pause) => {
      const found = await log.loadEnd!(pause);
      listener.loaded(await found.from(0));
      return found;
    },
    append: (batch, done) => {
      const durable = listener.appended(batch);
      log.append(batch, (error) => {
        if (error === undefined) durable();
        done(error);
      });
    },
  });
}
