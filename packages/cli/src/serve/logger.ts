import type { Logger } from '@coterie/kv';
import { wallNow } from '@coterie/system';
import { escapeControls } from '../text-encoding.js';
import type { Settings } from './settings.js';

const levels = ['debug', 'info', 'warn', 'error'] as const;

/** Lines are dropped while this much waits for a reader that has stalled. */
const bufferedBytesMax = 4 * 2 ** 20;

/** A logger that writes one line per event to standard error. @throws CoterieError ERR_INVALID_ARGUMENT */
export function createLogger(settings: Settings): Logger {
  // The last two levels and 'console' are etcd's.
  const chosen = settings.choice('log-level', [...levels, 'panic', 'fatal']) ?? 'info';
  const lowest = settings.boolean('debug') === true ? 0 : levels.findIndex((level) => level === chosen);
  const format = settings.choice('log-format', ['text', 'json', 'console']) ?? (process.stderr.isTTY ? 'text' : 'json');
  const method =
    (level: (typeof levels)[number]) =>
    (fields: object, msg = ''): void => {
      if (levels.indexOf(level) < (lowest === -1 ? levels.length - 1 : lowest)) return;
      if (process.stderr.writableLength > bufferedBytesMax) return;
      const time = new Date(wallNow()).toISOString();
      const own = { time, level, msg };
      const line = format === 'json' ? toJson({ ...own, ...fields, ...own }) : textLine(own, fields);
      process.stderr.write(`${escapeControls(line)}\n`);
    };
  return { debug: method('debug'), info: method('info'), warn: method('warn'), error: method('error') };
}

function textLine({ time, level, msg }: Readonly<Record<'time' | 'level' | 'msg', string>>, fields: object): string {
  const pairs = Object.entries(fields).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${toJson(value)}`],
  );
  return [time, level.toUpperCase().padEnd(5), msg, ...pairs].join(' ');
}

function toJson(value: unknown): string {
  return JSON.stringify(value, (_, each: unknown) =>
    each instanceof Error || typeof each === 'bigint' ? String(each) : each,
  );
}
