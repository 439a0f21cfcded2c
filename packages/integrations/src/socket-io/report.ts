import type { AnyKv, Logger } from '@coterie/kv';
import { loggerOf, reportVisibly } from '@coterie/recipes/runtime';
import { monotonicNow } from '@coterie/system';

/** Reports an error that has no caller. `what` is a constant text. */
export type Report = (what: string, error: unknown) => void;

/** An error of one kind is reported at most this often. */
const reportMs = 5_000;

/** Reports to `logger`, to the logger of the `Kv`, or as a process warning. */
export function reporter(kv: AnyKv, logger?: Logger): Report {
  const reportedAtMs = new Map<string, number>();
  return (what, error) => {
    if (monotonicNow() - (reportedAtMs.get(what) ?? -Infinity) < reportMs) return;
    reportedAtMs.set(what, monotonicNow());
    reportVisibly(loggerOf(kv, logger), `Socket.IO adapter: ${what}`, error);
  };
}
