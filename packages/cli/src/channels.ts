import { invalid } from '@coterie/errors';
import { onceAborted, type ChannelGap, type ChannelMessage, type ChannelSelection } from '@coterie/kv';
import { channelLimits } from '@coterie/kv/parts';
import type { Call, Command } from './command.js';
import { exitCodes, printError } from './errors.js';
import { readStandardInput } from './input.js';
import { jsonLine, textLine, type Output } from './output.js';
import { onInterruption } from './system-process.js';
import { escapeControls } from './text-encoding.js';

type Message = ChannelMessage<Uint8Array, Uint8Array>;

const binary = { key: 'bytes', value: 'bytes' } as const;
/** The most output that waits for a slow reader. A subscriber cannot slow its publishers, so the rest is dropped. */
const unwrittenBytesMax = 32 * 2 ** 20;
/** What a waiting line counts for beside its bytes, so that the limit also bounds the number of short ones. */
const lineBytes = 1_024;

export const publish: Command = async ({ operands: [channel = '', message = ''], out, connect }) => {
  checkName(channel);
  const limit = { bytes: channelLimits.messageBytes, of: 'a message' };
  const bytes = message === '-' ? await readStandardInput(limit) : Buffer.from(message);
  const { client } = await connect();
  await client.withEncoding(binary).publish(Buffer.from(channel), bytes);
  if (out.json) await out.write(jsonLine({ ok: true }));
};

export const subscribe: Command = async (call) => {
  const selections = selectedChannels(call);
  const kv = (await call.connect()).client.withEncoding(binary);
  using interruption = onInterruption();
  const signal = AbortSignal.any([interruption.signal, call.out.closed]);
  const print = messagePrinter(call.out);
  const options = { signal, onGap: gapPrinter() };
  try {
    const subscriptions = await Promise.all(selections.map((each) => kv.subscribe(each, print, options)));
    printError('subscribed; waiting for messages');
    const ended = AbortSignal.any(subscriptions.map((each) => each.signal));
    if (!ended.aborted) await new Promise<void>((resolve) => onceAborted(ended, () => resolve()));
    ended.throwIfAborted();
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  return interruption.signal.aborted ? interruption.exitCode : exitCodes.success;
};

function checkName(channel: string): void {
  if (channel === '') throw invalid('CHANNEL', 'is empty');
}

/** Reads `CHANNEL…`, `--prefix P` or `--all`. @throws CoterieError ERR_INVALID_ARGUMENT unless exactly one is given */
function selectedChannels({ operands, options: { prefix, all } }: Call): ChannelSelection<Uint8Array>[] {
  const given = [operands[0], prefix, all].filter((each) => each !== undefined).length;
  if (given !== 1)
    throw invalid(
      'channels',
      `must be selected with ${given === 0 ? 'one' : 'only one'} of CHANNEL…, --prefix P or --all`,
    );
  if (prefix === '') throw invalid('--prefix', 'is empty; use --all to select every channel');
  if (prefix !== undefined) return [{ prefix: Buffer.from(prefix) }];
  operands.forEach(checkName);
  return all === true ? [{ all }] : [...new Set(operands)].map((name) => Buffer.from(name));
}

/** Prints messages. Once too much output waits, it drops them until all of it is written, and reports that. */
function messagePrinter(out: Output): (message: Message) => Promise<void> {
  let unwrittenBytes = 0;
  let dropped = 0;
  return async (message) => {
    if (dropped > 0 || unwrittenBytes > unwrittenBytesMax) {
      if (dropped++ === 0) printError('gap: standard output is too slow, so messages are dropped');
      return;
    }
    const line = messageLine(message, out.json);
    unwrittenBytes += line.length + lineBytes;
    await out.write(line);
    unwrittenBytes -= line.length + lineBytes;
    if (unwrittenBytes > 0 || dropped === 0) return;
    printError(`gap: output has resumed; messages dropped: ${dropped}`);
    dropped = 0;
  };
}

/** A pipe or file gets the bytes unchanged. On a terminal, a publisher must not be able to send control sequences. */
function messageLine(message: Message, json: boolean): Uint8Array {
  const columns = [message.channel, message.value];
  if (!process.stdout.isTTY) return json ? Buffer.from(jsonLine(message)) : textLine(columns);
  const texts = json ? [jsonLine(message).trimEnd()] : columns.map((bytes) => Buffer.from(bytes).toString());
  return textLine(texts.map(escapeControls));
}

/** Prints a gap once, although each subscription reports it. */
function gapPrinter(): (gap: ChannelGap) => void {
  let printed: boolean | undefined;
  return ({ resumed }) => {
    if (printed === resumed) return;
    printed = resumed;
    queueMicrotask(() => (printed = undefined));
    printError(`gap: delivery ${resumed ? 'has resumed' : 'is interrupted'}; messages may be missing`);
  };
}
