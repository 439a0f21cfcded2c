import type { WatchEvent } from '@coterie/kv';
import type { Command } from './command.js';
import { exitCodes } from './errors.js';
import { selectedKeys } from './key-selection.js';
import { jsonLine, textLine } from './output.js';
import { wholeNumber } from './quantities.js';
import { onInterruption } from './system-process.js';

export const watch: Command = async (call) => {
  const { options, out } = call;
  const what = selectedKeys(call);
  const { from, initial } = options;
  const fromRevision = from === undefined ? undefined : wholeNumber('--from', from);
  const { kv } = await call.connect();
  using interruption = onInterruption();
  const signal = AbortSignal.any([interruption.signal, out.closed]);
  for await (const batch of kv.watch(what, { fromRevision, initial, signal })) {
    if (out.json) await out.write(jsonLine(batch));
    else await out.write(Buffer.concat(batch.events.map((event) => eventLine(batch.revision, event))));
  }
  return interruption.signal.aborted ? interruption.exitCode : exitCodes.success;
};

export function eventLine(revision: number, event: WatchEvent<Uint8Array, Uint8Array>): Uint8Array {
  const { key } = event.entry;
  return textLine(event.type === 'put' ? [revision, 'put', key, event.entry.value] : [revision, event.reason, key]);
}
