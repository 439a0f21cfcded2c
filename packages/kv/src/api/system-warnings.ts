import { describeThrown } from '@coterie/errors';
import { monotonicNow } from '@coterie/system';
import { guardedLogger, silentLogger, verboseSymbol, type Logger } from './logger.js';
import { checkMethods } from './options/arguments.js';

/** The remedy for each code. A log record names its code in the field `warning`, and may have its own `remedy`. */
const remedies = {
  NO_QUORUM: 'Calls fail until a majority of the members is connected, and at a first start all of them',
  MEMBER: 'The cluster still has a leader, but tolerates fewer failures',
  REFUSED: 'Compare the secrets and certificates of both ends',
  NO_SPACE: 'Free disk space, or for a quota raise it or delete keys. Writes then resume',
  MEMORY: 'Shorten their TTLs or names, or give every member more memory',
  STOPPED: 'Fix the cause, and restart this process',
  HANDLER: 'Fix the handler, or catch the error in it',
  CONFIG:
    "A logger and the namespace's instances() get the details. Publish a valid release, or restore the connection",
  BACKUP: 'Check the destination, its credentials, and the free space in TMPDIR',
  GAP: 'Pass onGap to subscribe, and reload your state there',
  CLOCK: 'Correct the clock',
  FAULT: 'Pass a logger to see every occurrence',
} as const;

/** The fields that tell one cause from another. No other field is shown, except for the error and the remedy. */
const subjects = [
  'member',
  'queue',
  'job',
  'topic',
  'group',
  'channel',
  'cache',
  'limiter',
  'lock',
  'namespace',
  'code',
];
const repeatMs = 300_000;
/** The most warnings of one code in that time. */
const warningsMax = 20;
const textMax = 4_000;

/** Turns the log records that need an operator's attention into process warnings. */
function warningLogger(): Logger {
  const shown = new Map<string, Map<string, number>>();
  const emit = (record: object, message = ''): void => {
    const fields = record as Record<string, string | undefined>;
    const code = (fields['warning'] ?? 'FAULT') as keyof typeof remedies;
    const named = subjects.flatMap((name) => (fields[name] === undefined ? [] : `${name} ${fields[name]}`));
    const what = named.length === 0 ? message : `${message} (${named.join(', ')})`;
    const [times, nowMs] = [shown.get(code) ?? new Map<string, number>(), monotonicNow()];
    for (const [each, atMs] of times) if (nowMs - atMs >= repeatMs) times.delete(each);
    // A warning of slowness must not suppress one that names a definite cause.
    const key = `${what} ${fields['isSlow']}`;
    // Several layers notice the same lack of space.
    if (times.has(key) || times.size >= (code === 'NO_SPACE' ? 1 : warningsMax)) return;
    shown.set(code, times.set(key, nowMs));
    // A schema's messages may quote stored values.
    const error: unknown = code === 'CONFIG' ? undefined : fields['error'];
    const cause = error === undefined ? '' : `: ${textOf(error).split('\n    at ', 1)[0]}`;
    const detail = /^ {4}at .*/ms.exec(textOf(fields['stack'] ?? error))?.[0];
    const text = `${what}${cause}. ${fields['remedy'] ?? remedies[code]} (docs/troubleshooting.md)`;
    process.emitWarning(text, { type: 'CoterieWarning', code: `COTERIE_${code}`, ...(detail && { detail }) });
  };
  // An engine also warns of transient conditions, such as a member that restarts.
  const warn: Logger['warn'] = (fields, message) => {
    if ('warning' in fields) emit(fields, message);
  };
  const verbose = { ...silentLogger, warn: emit, error: emit, [verboseSymbol]: undefined };
  return { ...verbose, ...{ warn, [verboseSymbol]: verbose } };
}

const textOf = (value: unknown): string => describeThrown(value).slice(0, textMax);

/**
 * The logger that the option `logger` of a handle stands for. It never throws.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function loggerFor(option: Logger | false | undefined): Logger {
  if (option === false) return silentLogger;
  checkMethods('logger', option, ['debug', 'info', 'warn', 'error']);
  return option === undefined ? warningLogger() : guardedLogger(option);
}
