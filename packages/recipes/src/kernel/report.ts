import { describeThrown } from '@coterie/errors';
import { guardedLogger, type Logger } from '@coterie/kv';

/** The fields of a record about an exception in the application's own function. */
export const ofHandler = { warning: 'HANDLER' } as const;

/** Logs a background error. An error of the application's logger is ignored. */
export function report(logger: Logger | undefined, what: string, error: unknown, fields?: object): void {
  guardedLogger(logger).error({ ...fields, error: withStack(error) }, what);
}

/** A stack begins with the name and the message, but lacks the causes. They go before its first frame. */
function withStack(thrown: unknown): string {
  const text = describeThrown(thrown);
  const causes = /; caused by .*/s.exec(text)?.[0] ?? '';
  const stack = stackOf(thrown);
  if (!stack) return text;
  return stack.includes(causes) ? stack : stack.replace(/\n {4}at |$/, (frame) => causes + frame);
}

/** Like `report`, but without a logger it emits a process warning. */
export function reportVisibly(logger: Logger | undefined, what: string, error: unknown): void {
  if (logger === undefined) process.emitWarning(`${what}: ${describeThrown(error)}`, 'CoterieWarning');
  else report(logger, what, describeThrown(error));
}

/** Logs a warning. As with `report`, an error of the logger is ignored. */
export function warn(logger: Logger | undefined, fields: Record<string, unknown>, message: string): void {
  guardedLogger(logger).warn(fields, message);
}

/** The stack of a thrown value, if it has one that can be read. */
export function stackOf(thrown: unknown): string | undefined {
  try {
    const { stack } = Object(thrown) as Partial<Error>;
    return typeof stack === 'string' ? stack : undefined;
  } catch {
    return undefined;
  }
}
