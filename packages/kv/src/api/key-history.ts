import { CoterieError, hasCode } from '@coterie/errors';
import type { VersionsPage, VersionsRequest } from '../engine/engine.js';
import type { KeyHistoryOptions } from './kv.js';
import type { IterateContext } from './iterate-entries.js';
import { optionalInteger } from './options/arguments.js';
import { controlOf, throwIfAborted } from './options/call-control.js';
import { getRequest } from './requests.js';
import { decodeEvent } from './watch/kv-watch.js';
import type { WatchEvent } from './watch/watch.js';

type Events = AsyncGenerator<WatchEvent<unknown, unknown>, void>;

/** Implements `Kv.history`. The key is copied now, but invalid arguments are thrown by the first `next`. */
export function keyHistory(context: IterateContext, key: unknown, opts: KeyHistoryOptions | undefined): Events {
  try {
    const read = getRequest(context.codec, key, opts, 'history');
    const limit = optionalInteger(opts?.limit, 'limit', 1) ?? Number.MAX_SAFE_INTEGER;
    return readPages(context, () => ({ ...read, limit }), opts);
  } catch (error) {
    return readPages(context, () => {
      throw error;
    });
  }
}

async function* readPages(context: IterateContext, first: () => VersionsRequest, opts?: KeyHistoryOptions): Events {
  const { engine, lifecycle, pacer, refusals, codec } = context;
  const read = async (request: VersionsRequest): Promise<VersionsPage> => {
    lifecycle.assertOpen();
    if (engine.versions === undefined) throw new CoterieError('ERR_PROTOCOL', { message: 'the engine has no history' });
    return engine.versions(request, controlOf(opts));
  };
  const request = first();
  let { limit } = request;
  let page: VersionsPage | undefined = await refusals.run(() => read(request));
  while (page !== undefined) {
    const { events, epoch }: VersionsPage = page;
    const revision: number | undefined = page.next;
    for (const event of events) {
      await pacer.pause();
      throwIfAborted(opts?.signal);
      yield decodeEvent(codec, event);
      if (--limit === 0) return;
    }
    if (revision === undefined) return;
    // Earlier revisions never change, so any replica that has applied them can continue, even without a quorum.
    const rest: VersionsRequest = { key: request.key, limit, minRevision: revision, consistency: 'serializable' };
    const same: VersionsRequest = epoch === undefined ? rest : { ...rest, epoch };
    page = await read({ ...same, revision }).catch(async (error: unknown) => {
      if (!hasCode(error, 'ERR_COMPACTED')) throw error;
      // A history that was replaced has the same code, but also fails a read of the present.
      await read({ ...same, limit: 1 });
      return undefined;
    });
  }
}
