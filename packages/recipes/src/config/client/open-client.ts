import { hostname } from 'node:os';
import { hasCode, invalidWrite } from '@coterie/errors';
import type { CallOptions } from '@coterie/kv';
import { callOptions, checkFlag, isDuration } from '../../kernel/arguments.js';
import { Deadline } from '../../kernel/call.js';
import { isForbidden, storeIsClosed } from '../../kernel/errors.js';
import { wellFormed } from '../../kernel/names.js';
import { pauseOf } from '../../kernel/pacing.js';
import { placeIn } from '../../kernel/unfenced.js';
import { within } from '../../kernel/waiting.js';
import type { Context } from '../context.js';
import { targetOf } from '../gray/rules.js';
import type { StoredRelease } from '../storage/records.js';
import { FeedClient, type ConfigClient } from './client.js';
import type { Feed } from './feed.js';
import { LastGoodFile } from './last-good-file.js';
import { accept, type Accepted } from './live-state.js';
import { refusedStart, unansweredStart } from './refusal.js';

/** Options of `namespace.client()`. `signal` and `timeoutMs` apply to opening only. */
export interface ConfigClientOptions extends CallOptions {
  /** What the label rules of gray releases match. */
  labels?: Readonly<Record<string, string>> | undefined;
  /** Decides the percentage bucket, so it should survive restarts. Default: the host name and the member name. */
  instanceId?: string | undefined;
  /** The path of the last-good file, from which the client starts when the store is unavailable. */
  fallbackFile?: string | undefined;
  /** How long to wait for the store before starting from that file, in ms. Default 2,000. */
  fallbackAfterMs?: number | undefined;
  /** Whether to appear in `instances()`. Default true. */
  report?: boolean | undefined;
}

const pathBytesMax = 4_096;
/** How long opening waits for the first instance report. */
const firstReportMs = 1_000;

/** Opens a client on the newest release, or on its last-good file. */
export async function openClient<C>(
  context: Context,
  onFeed: <T>(catchUp: (feed: Feed) => Promise<void>, open: (feed: Feed) => T) => Promise<T>,
  opts: ConfigClientOptions | undefined,
): Promise<ConfigClient<C>> {
  const checked = callOptions(opts, ['labels', 'instanceId', 'fallbackFile', 'fallbackAfterMs', 'report']);
  const { fallbackFile, fallbackAfterMs = 2_000, report = true, signal, timeoutMs } = checked;
  const { labels, instanceId = defaultInstanceId(context) } = targetOf(checked);
  const target = { labels, instanceId };
  if (fallbackFile !== undefined) wellFormed('fallbackFile', fallbackFile, pathBytesMax);
  if (!isDuration(fallbackAfterMs)) throw invalidWrite('fallbackAfterMs', 'must be a number of at least 0');
  checkFlag(report, 'report');
  const { clock } = context;
  let deadline = new Deadline(checked, clock);
  await pauseOf(context.kv);

  const file = fallbackFile === undefined ? undefined : new LastGoodFile(context, fallbackFile);
  const lastGood = file && (await tryAccept(context, await file.read(target), signal));
  if (lastGood !== undefined)
    deadline = new Deadline(
      { signal, timeoutMs: Math.max(1, Math.min(fallbackAfterMs, timeoutMs ?? Infinity)) },
      clock,
    );
  const catchUp = (feed: Feed): Promise<void> =>
    feed.catchUp(deadline).catch((error: unknown) => {
      if (lastGood === undefined) throw unansweredStart(context, error);
      // The file bridges an outage. It must not hide missing permissions.
      if (signal?.aborted === true || isForbidden(error) || storeIsClosed(error)) throw error;
      context.logger.warn({ namespace: context.name, error: String(error) }, 'starting from the last-good file');
    });
  const client = await onFeed(catchUp, (feed) => new FeedClient<C>(context, feed, { target, file }));
  try {
    if (lastGood !== undefined) client.startFrom(lastGood);
    if (client.release === undefined && client.problem !== undefined) throw refusedStart(context, client.problem);
    const reported = report ? client.startReporting() : undefined;
    if (reported !== undefined && client.feed.connected) {
      const waitLimits = { signal, timeoutMs: Math.min(firstReportMs, timeoutMs ?? Infinity) };
      await within(reported, waitLimits, clock).catch((error: unknown) => {
        if (!hasCode(error, 'ERR_TIMEOUT')) throw error;
      });
    }
    await file?.flushed();
    return client;
  } catch (error) {
    await client.close();
    throw error;
  }
}

function defaultInstanceId({ kv }: Context): string {
  const { member } = placeIn(kv);
  return member === undefined ? hostname() : `${hostname()}/${member}`;
}

async function tryAccept(
  context: Context,
  stored?: StoredRelease,
  signal?: AbortSignal,
): Promise<Accepted | undefined> {
  try {
    return stored && (await accept(context, stored, signal));
  } catch (error) {
    if (signal?.aborted === true) throw error;
    context.logger.warn(
      { warning: 'CONFIG', namespace: context.name, error: String(error) },
      'ignoring the last-good file',
    );
    return undefined;
  }
}
