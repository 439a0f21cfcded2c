import type { Assignment } from '../client/live-state.js';
import { FeedView, type ConfigView } from '../client/view.js';
import type { Release } from '../release.js';
import { commonHeaders, writeTimeoutMs, type Exchange } from './exchange.js';
import type { ConfigQuery } from './query.js';

/** The interval of comments on a stream. They keep proxies from closing it, and reveal dead connections. */
export const heartbeatMs = 15_000;

/** An authenticated request. */
export interface Delivery {
  readonly exchange: Exchange;
  readonly view: ConfigView;
  readonly query: ConfigQuery;
  readonly withSecrets: boolean;
}

/** Answers with the release as soon as it differs from the caller's, or with 304 after `waitMs`. */
export function longPoll(delivery: Delivery, waitMs: number): void {
  const { exchange, view, query } = delivery;
  // A caller that sends no hash is assumed to have the release that has its version now.
  const hash = query.hash ?? view.resolve(query.target).release?.hash;
  const send = (assignment: Assignment, release: Release): void =>
    exchange.reply(200, documentOf(delivery, assignment, release), { etag: `"${release.hash}"` });
  onEachChange(delivery, () => {
    const assignment = view.resolve(query.target);
    const { release, problem } = assignment;
    if (release === undefined && problem !== undefined)
      exchange.fail(503, 'ERR_CORRUPT', 'the release cannot be read or decrypted');
    else if ((release?.version ?? 0) === query.version && (release === undefined || release.hash === hash)) return;
    else if (release === undefined) exchange.fail(404, undefined, 'the namespace has no release');
    else send(assignment, release);
  });
  // Without `If-None-Match`, a version that was used before is ambiguous, so the poll ends with the release, not 304.
  // After the wait and not at once, because a caller that has the release would then poll without a pause.
  const expire = async (): Promise<void> => {
    const assignment = view.resolve(query.target);
    const release = exchange.open && query.hash === undefined ? assignment.release : undefined;
    if (release && view instanceof FeedView && (await view.feed.isReused(release))) send(assignment, release);
    else exchange.reply(304);
  };
  if (waitMs === 0) void expire();
  else if (exchange.open) exchange.every(waitMs, () => void expire());
}

/** Sends the present release and each later one as server-sent events. A slow reader skips to the newest. */
export function streamEvents(delivery: Delivery): void {
  const { exchange, view, query } = delivery;
  const { response } = exchange;
  let sent: { readonly release: Release; readonly stale: boolean } | undefined;
  let blockedMs = 0;
  const push = (): void => {
    if (!exchange.open || response.writableNeedDrain) return;
    blockedMs = 0;
    const assignment = view.resolve(query.target);
    const { release } = assignment;
    const stale = isStale(view, assignment);
    if (release === undefined || (release === sent?.release && stale === sent.stale)) return;
    sent = { release, stale };
    // The document is one line, so no value can start a field or an event.
    const chunks = [`id: ${release.version}\ndata: `, ...documentOf(delivery, assignment, release), '\n'];
    for (const chunk of chunks) response.write(chunk);
  };
  const headers = { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no', connection: 'close' };
  response.writeHead(200, { ...commonHeaders, ...headers }).flushHeaders();
  response.on('drain', push);
  exchange.every(heartbeatMs, () => {
    if (!exchange.open) return;
    if (!response.writableNeedDrain) response.write(':\n\n');
    else if ((blockedMs += heartbeatMs) >= writeTimeoutMs) exchange.disconnect();
  });
  onEachChange(delivery, push);
}

/** Calls `fn` now and after each change, while the exchange is open. */
function onEachChange({ exchange, view }: Delivery, fn: () => void): void {
  const check = (): void => {
    if (view.closed) exchange.fail(503, 'ERR_CLOSED', 'the configuration store is closed');
    else if (exchange.open) fn();
  };
  const subscription = view.subscribe(check);
  exchange.defer(() => subscription.close());
  check();
}

/** As `stale` of a client: there is no quorum, or a newer release cannot be used. */
const isStale = (view: ConfigView, { problem }: Assignment): boolean => view.stale || problem !== undefined;

/** All responses share the encoded items of a release, so many slow readers do not hold many copies. */
const encodedItems = { plain: new WeakMap<Release, Buffer>(), withSecrets: new WeakMap<Release, Buffer>() };

/** One line of JSON, in chunks. */
function documentOf({ view, query, withSecrets }: Delivery, assignment: Assignment, release: Release): Buffer[] {
  const { gray, reason } = assignment;
  const stale = isStale(view, assignment);
  const { version, hash, secrets } = release;
  const cache = withSecrets ? encodedItems.withSecrets : encodedItems.plain;
  let items = cache.get(release);
  if (items === undefined) {
    // Secrets are the non-enumerable properties.
    const keys = withSecrets ? Object.getOwnPropertyNames(release.items) : Object.keys(release.items);
    items = Buffer.from(JSON.stringify(Object.fromEntries(keys.map((key) => [key, release.items[key]]))));
    cache.set(release, items);
  }
  const head = JSON.stringify({ namespace: query.namespace, version, hash, gray, reason, stale, secrets });
  return [Buffer.from(`${head.slice(0, -1)},"items":`), items, Buffer.from('}\n')];
}
