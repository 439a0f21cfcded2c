import type { Entry, KeyEntry, PutOptions, Range } from '@coterie/kv';
import { replicatedLimits } from '@coterie/kv/commands';
import type { Command } from './command.js';
import { consistencyOf } from './consistency.js';
import { exitCodes, printError } from './errors.js';
import { readStandardInput } from './input.js';
import { selectedKeys } from './key-selection.js';
import { entryLine, jsonLine } from './output.js';
import { duration, numberOption } from './quantities.js';
import { reportMismatch } from './revision-mismatch.js';
import { eventLine } from './watch.js';

type Bytes = Uint8Array;

export const get: Command = async ({ operands, options, out, connect }) => {
  const [key = ''] = operands;
  const revision = numberOption(options, 'revision');
  const consistency = consistencyOf(options);
  const { kv } = await connect();
  const entry = await kv.get(Buffer.from(key), { revision, consistency });
  if (out.json) await out.write(jsonLine(entry));
  if (entry === undefined) {
    if (!out.json) printError(`key '${key}' not found`);
    return exitCodes.failure;
  }
  if (!out.json) {
    await out.write(entry.value);
    if (process.stdout.isTTY) await out.write('\n');
  }
  return exitCodes.success;
};

export const history: Command = async ({ operands: [key = ''], options, out, connect }) => {
  const [revision, limit] = [numberOption(options, 'revision'), numberOption(options, 'limit')];
  const how = { revision, limit, consistency: consistencyOf(options) };
  const { client } = await connect();
  let found = false;
  for await (const event of client.withEncoding({ key: 'bytes', value: 'bytes' }).history(Buffer.from(key), how)) {
    found = true;
    await out.write(out.json ? jsonLine(event) : eventLine(event.entry.modRevision, event));
    if (out.closed.aborted) break;
  }
  if (!found && !out.json) printError(`key '${key}' has no history`);
  return found ? exitCodes.success : exitCodes.failure;
};

export const put: Command = async (call) => {
  const { operands, options, out } = call;
  const [key = '', value = ''] = operands;
  const how: PutOptions = {
    ttlMs: options.ttl === undefined ? undefined : duration('--ttl', options.ttl),
    lease: options.lease === 'keep' ? 'keep' : numberOption(options, 'lease'),
    ifRevision: numberOption(options, 'if-revision'),
  };
  const bytes =
    value === '-' ? await readStandardInput({ bytes: replicatedLimits.valueBytes, of: 'a value' }) : Buffer.from(value);
  const { kv } = await call.connect();
  const done = await kv.put(Buffer.from(key), bytes, how);
  if (!done.ok) return reportMismatch(call, done);
  await out.line([`revision ${done.revision}`], done);
  return exitCodes.success;
};

/** Entries per request of `range`. */
const pageEntries = 1_000;

export const range: Command = async (call) => {
  const { options, out } = call;
  const whole = selectedKeys(call) as Range<Bytes>;
  const { reverse, keys: keysOnly } = options;
  let left = numberOption(options, 'limit') ?? Infinity;
  let revision = numberOption(options, 'revision');
  const consistency = consistencyOf(options);
  let rest = whole;
  const { kv } = await call.connect();
  while (left > 0 && !out.closed.aborted) {
    const how = { revision, consistency, reverse, limit: Math.min(left, pageEntries) };
    const page = await (keysOnly === true ? kv.range(rest, { ...how, keysOnly }) : kv.range(rest, how));
    const entries: readonly (KeyEntry<Bytes> | Entry<Bytes, Bytes>)[] = page.entries;
    await out.write(Buffer.concat(entries.map((entry) => Buffer.from(out.json ? jsonLine(entry) : entryLine(entry)))));
    const last = entries.at(-1);
    if (!page.more || last === undefined) break;
    left -= entries.length;
    // Read all pages at the same revision.
    revision = page.revision;
    const bound = reverse === true ? { lt: last.key } : { gt: last.key };
    rest = whole.prefix === undefined ? bound : { prefix: whole.prefix, ...bound };
  }
  return exitCodes.success;
};
