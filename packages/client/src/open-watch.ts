import type { EngineStream, WatchRequest } from '@coterie/kv';
import type { KeyRange, RawEntry } from '@coterie/kv/commands';
import { InitialWatch, ResumingIterate, ResumingWatch, type StreamHost } from './resuming-streams.js';
import type { WatchSource } from './watch-feeds.js';

/** Sends a watch's request at once, or, if it `continues` an earlier stream, at its first pull. */
export function openWatch(host: StreamHost, request: WatchRequest, continues = false): WatchSource {
  const watch = continues ? new ResumingWatch(host, request).ofWatch() : new ResumingWatch(host, request).begin();
  const iterate = (range: KeyRange, revision: number): EngineStream<RawEntry> =>
    new ResumingIterate(host, { range, reverse: false, revision }).ofWatch();
  return {
    stream: request.initial ? new InitialWatch(watch, request, iterate) : watch,
    position: () => watch.position,
    resume: (fromRevision) => openWatch(host, { ...request, initial: false, fromRevision }, true),
  };
}
