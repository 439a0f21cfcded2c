import { invalid } from '@coterie/errors';
import { emitsWarnings, guardedLogger, type Logger } from '../logger.js';
import { isPlainObject, kindOf } from './arguments.js';
import { nearestName } from './option-checks.js';

interface Row {
  readonly takes: readonly string[];
  /** Options of other calls that restrict a write. Ignoring one would destroy data that the caller wants to keep. */
  readonly refuses?: readonly (keyof typeof remedies)[];
}

const remedies = {
  ifRevision: 'use cmp.modRevision in a transaction',
  limit: 'read the keys with range, then delete those',
};

const control = ['signal', 'timeoutMs'];
const read = [...control, 'consistency', 'revision', 'minRevision'];
const page = ['limit', 'reverse', 'keysOnly', 'countOnly'];

const table = {
  get: { takes: read },
  getMany: { takes: read },
  range: { takes: [...read, ...page] },
  history: { takes: [...read, 'limit'] },
  ttl: { takes: control },
  iterate: { takes: ['signal', 'revision', 'reverse', 'limit'] },
  watch: { takes: ['signal', 'fromRevision', 'prev', 'only', 'initial', 'progress', 'overflow'] },
  put: { takes: [...control, 'lease', 'ttlMs', 'prev', 'ifRevision'] },
  delete: { takes: [...control, 'prev', 'ifRevision'] },
  'delete of a range': { takes: [...control, 'prev'], refuses: ['ifRevision', 'limit'] },
  add: { takes: [...control, 'min', 'max', 'ttlMs'], refuses: ['ifRevision'] },
  update: { takes: [...control, 'lease', 'ttlMs', 'maxAttempts'], refuses: ['ifRevision'] },
  expire: { takes: [...control, 'ttlMs'], refuses: ['ifRevision'] },
  txn: { takes: control, refuses: ['ifRevision'] },
  compact: { takes: [...control, 'physical'], refuses: ['ifRevision'] },
  'op.get': { takes: [] },
  'op.range': { takes: page },
  'op.put': { takes: ['lease', 'ttlMs', 'prev'], refuses: ['ifRevision'] },
  'op.delete': { takes: ['prev'], refuses: ['ifRevision'] },
  'op.delete of a range': { takes: ['prev'], refuses: ['ifRevision', 'limit'] },
  'op.add': { takes: ['min', 'max', 'ttlMs'], refuses: ['ifRevision'] },
  'op.txn': { takes: [], refuses: ['ifRevision'] },
  lease: { takes: [...control, 'ttlMs', 'id', 'keepAlive'] },
  attachLease: { takes: [...control, 'keepAlive'] },
  leases: { takes: control },
  'lease.renew': { takes: control },
  'lease.keys': { takes: control },
  'lease.revoke': { takes: control, refuses: ['ifRevision'] },
  publish: { takes: control },
  subscribe: { takes: [...control, 'onGap'] },
  subscribers: { takes: control },
  backup: { takes: [...control, 'consistency'] },
  statusChanges: { takes: ['signal'] },
  transferLeadership: { takes: [...control, 'to'] },
  'a management call': { takes: control },
} satisfies Record<string, Row>;

/** A call or operation, as messages name it. */
export type CallName = keyof typeof table;

const rows: ReadonlyMap<string, Row> = new Map(Object.entries(table));

const known: ReadonlySet<string> = new Set(Object.values<Row>(table).flatMap(({ takes }) => takes));
/** The calls and options that each logger, or else the process, was warned about. */
const warned = new WeakMap<object, Set<string>>();

/**
 * Validates the names in the optional options object of a call. Most options of other calls only cause a warning,
 * because programs may pass one object to several calls.
 *
 * @param call released programs pass any name for the argument instead, which allows the options of all calls
 * @param logger the handle's, which gets that warning
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function options<T extends object>(
  opts: T | undefined,
  call: CallName | (string & {}) = 'options',
  logger?: Logger,
): T | undefined {
  if (opts === undefined) return undefined;
  const row = rows.get(call);
  const argument = row === undefined ? call : 'options';
  if (!isPlainObject(opts)) throw invalid(argument, `must be a plain object, not ${kindOf(opts)}`);
  for (const name in opts) {
    if (row?.takes.includes(name) === true || opts[name] === undefined) continue;
    // A misspelt condition must not turn into an unconditional write.
    if (!known.has(name))
      throw invalid(`${argument}.${name}`, `is not an option${suggestion(name, row?.takes ?? [...known])}`);
    // Null restricts nothing, and released programs may pass it.
    if (row !== undefined && opts[name] !== null) refuseOrWarn(call, row, name, logger);
  }
  return opts;
}

function suggestion(given: string, names: readonly string[]): string {
  // Redis and etcd count a `ttl` in seconds, so renaming the option is not enough.
  const withUnit = names.find((name) => name.toLowerCase() === `${given.toLowerCase()}ms`);
  if (withUnit !== undefined) return `: did you mean ${withUnit}, in milliseconds?`;
  const near = nearestName(given, names);
  return near === undefined ? '' : `: did you mean ${near}?`;
}

function refuseOrWarn(call: string, { takes, refuses }: Row, name: string, logger: Logger | undefined): void {
  const refused = refuses?.find((each) => each === name);
  if (refused !== undefined) throw invalid(name, `is not supported by ${call}: ${remedies[refused]}`);
  const own = emitsWarnings(logger) ? undefined : logger;
  const seen = warned.get(own ?? process) ?? new Set<string>();
  if (seen.has(call + name)) return;
  warned.set(own ?? process, seen.add(call + name));
  const text = `${call} ignores the option ${name}; it takes ${takes.join(', ') || 'no options'}`;
  if (own !== undefined) guardedLogger(own).warn({ option: name }, text);
  else process.emitWarning(text, 'CoterieWarning', 'COTERIE_IGNORED_OPTION');
}
