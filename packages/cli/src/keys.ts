import type { Entry, KeyEntry, PutOptions, Range, Refused, WatchEvent } from '@coterie/kv';
import { replicatedLimits } from '@coterie/kv/commands';
import type { Call, Command } from './command.js';
import { exitCodes, fail, printError } from './errors.js';
import { readStandardInput } from './input.js';
import { selectedKeys } from './key-selection.js';
import { entryLine, jsonLine, textLine } from './output.js';
import { consistencyOf, duration, numberOption } from './quantities.js';
import { onInterruption } from './system-process.js';

type Bytes = Uint8Array;

export const get: Command = async ({ operands, options, out, connect }) => {
  const [key = ''] = operands;
  const revision = numberOption(options, 'revision');
  const consistency = consistencyOf(options);
  const { kv } = await connect();
  const entry = await kv.get(Buffer.from(key), { revision, consistency });
  if (out.json) {
    await out.write(jsonLine(entry));
    return entry === undefined ? exitCodes.failure : exitCodes.success;
  }
  if (entry === undefined) return fail(`key '${key}' not found`);
  await out.write(entry.value);
  if (process.stdout.isTTY) await out.write('\n');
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
};

export const watch: Command = async (call) => {
  const { options, out } = call;
  const what = selectedKeys(call);
  const fromRevision = numberOption(options, 'from');
  const { kv } = await call.connect();
  using interruption = onInterruption();
  const signal = AbortSignal.any([interruption.signal, out.closed]);
  for await (const batch of kv.watch(what, { fromRevision, initial: options.initial, signal })) {
    if (out.json) await out.write(jsonLine(batch));
    else await out.write(Buffer.concat(batch.events.map((event) => eventLine(batch.revision, event))));
  }
  return interruption.signal.aborted ? interruption.exitCode : exitCodes.success;
};

function eventLine(revision: number, event: WatchEvent<Uint8Array, Uint8Array>): Uint8Array {
  const { key } = event.entry;
  return textLine(event.type === 'put' ? [revision, 'put', key, event.entry.value] : [revision, event.reason, key]);
}

/** Reports that `--if-revision` did not match. @returns the exit code */
export async function reportMismatch(
  { operands, options, out }: Call,
  refusal: Refused<Uint8Array, Uint8Array>,
): Promise<number> {
  const { current } = refusal;
  if (out.json) await out.write(jsonLine(refusal));
  else {
    const state = current === undefined ? 'does not exist' : `was last changed at revision ${current.modRevision}`;
    printError(`nothing was changed: --if-revision is ${options['if-revision']}, but '${operands[0]}' ${state}`);
  }
  return exitCodes.failure;
}
