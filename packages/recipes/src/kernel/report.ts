import type { Logger } from '@coterie/kv';

/** Tells an error that nobody waits for. A logger that throws is the application's fault, and must not become ours. */
export function report(logger: Logger | undefined, what: string, error: unknown): void {
  try {
    logger?.error({ error: error instanceof Error ? (error.stack ?? String(error)) : String(error) }, what);
  } catch {
    // There is nobody left to tell.
  }
}

/** Logs a warning. As with `report`, an error of the logger is ignored. */
export function warn(logger: Logger | undefined, fields: Record<string, unknown>, message: string): void {
  try {
    logger?.warn(fields, message);
  } catch {
    // There is nowhere else to log it.
  }
}
