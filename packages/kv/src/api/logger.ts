/** A logger with pino's call signature. Without one, problems for an operator become process warnings. */
export interface Logger {
  debug(obj: object, msg?: string): void;
  info(obj: object, msg?: string): void;
  warn(obj: object, msg?: string): void;
  error(obj: object, msg?: string): void;
}

const ignore = (): void => undefined;

/** Stands for `logger: false`. */
export const silentLogger: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };

/** Drops the exceptions of the application's logger, so that they cannot break the store. */
export function guardedLogger(logger: Logger | undefined): Logger {
  if (logger === undefined || logger === silentLogger) return silentLogger;
  if (emitsWarnings(logger)) return logger;
  const guarded =
    (level: keyof Logger) =>
    // Only the default logger needs the code of the warning.
    ({ warning: _, ...fields }: { warning?: unknown }, message?: string): void => {
      try {
        logger[level](fields, message);
      } catch {
        // The logger itself has failed, so the error cannot be reported.
      }
    };
  return { debug: guarded('debug'), info: guarded('info'), warn: guarded('warn'), error: guarded('error') };
}

/** Registered, because hot reload may load another copy of this package. */
export const verboseSymbol: unique symbol = Symbol.for('coterie.verbose-logger');

/** The default logger's variant for recipes, which shows every warning. Any other logger is its own variant. */
export function verboseOf(logger: Logger | undefined): Logger | undefined {
  return (logger as { [verboseSymbol]?: Logger } | undefined)?.[verboseSymbol] ?? logger;
}

/** Whether this is the default logger. It drops repeats, so a lasting condition may be logged to it at every check. */
export const emitsWarnings = (logger: Logger | undefined): boolean => verboseSymbol in Object(logger);
