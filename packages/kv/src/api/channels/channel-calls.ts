import { CoterieError, invalid } from '@coterie/errors';
import { channelLimits } from '../../channels/limits.js';
import { unsupportedChannels } from '../../channels/port-connection.js';
import { ChannelRecord, recordKinds, type Interest } from '../../channels/records.js';
import type { KvEngine } from '../../engine/engine.js';
import type { ViewCodec } from '../encoding/view-codec.js';
import { isPlainObject, kindOf } from '../options/arguments.js';
import { callControl } from '../options/call-control.js';
import type { CallOptions } from '../options/call-options.js';
import { notSent } from '../outcome.js';
import type { KvLifecycle } from '../runtime/lifecycle.js';
import type { Pacer } from '../runtime/pacing.js';
import type { Refusals } from '../runtime/refusals.js';
import type { ChannelCount, ChannelOptions, ChannelSubscription } from './channel.js';
import type { HandleChannels } from './handle-channels.js';
import type { SubscriberParts } from './subscriber.js';

/** What the calls of channels need from a handle. */
export interface ChannelContext {
  readonly engine: KvEngine;
  readonly lifecycle: KvLifecycle;
  readonly pacer: Pacer;
  readonly refusals: Refusals;
  /** Creates them at the first call. */
  readonly channels: () => HandleChannels;
}

/** Not `async`, which would cost each message another promise. */
export function publish(
  context: ChannelContext,
  codec: ViewCodec,
  channel: unknown,
  value: unknown,
  opts: CallOptions | undefined,
): Promise<void> {
  try {
    context.lifecycle.assertOpen();
    const name = codec.key(channel, 'channel');
    const { values } = codec;
    const bytes = values.encodePooled?.(value, 'value') ?? values.encode(value, 'value');
    const limit = channelLimits.messageBytes;
    if (bytes.length > limit) {
      const message = `value has ${bytes.length} bytes; the limit messageBytes is ${limit}`;
      throw new CoterieError('ERR_TOO_LARGE', { message, limit });
    }
    const control = callControl(opts, 'publish');
    const channels = context.channels();
    return channels.publish(new ChannelRecord(recordKinds.message, channels.revision, name, bytes), control);
  } catch (error) {
    return context.refusals.run(() => Promise.reject(notSent(error) as Error));
  }
}

export async function subscribe(
  context: ChannelContext,
  codec: ViewCodec,
  what: unknown,
  listener: SubscriberParts['listener'],
  opts: ChannelOptions | undefined,
): Promise<ChannelSubscription> {
  context.lifecycle.assertOpen();
  const interest = interestOf(codec, what);
  if (typeof listener !== 'function') throw invalid('listener', `must be a function, not ${kindOf(listener)}`);
  const control = callControl(opts, 'subscribe');
  const onGap = opts?.onGap;
  if (onGap !== undefined && typeof onGap !== 'function')
    throw invalid('onGap', `must be a function, not ${kindOf(onGap)}`);
  return context.channels().subscribe({ codec, interest, listener, onGap }, control);
}

export async function subscribers(
  { engine, lifecycle, pacer }: ChannelContext,
  codec: ViewCodec,
  what: unknown,
  opts: CallOptions | undefined,
): Promise<ChannelCount<unknown>[]> {
  lifecycle.assertOpen();
  const { kind, name } = interestOf(codec, what);
  const control = callControl(opts, 'subscribers');
  if (engine.subscribers === undefined) throw unsupportedChannels();
  const request = { name, prefix: kind === recordKinds.prefix, limit: codec.limits.rangeEntries };
  const counts = (await engine.subscribers(request, control)).filter((each) => each.name !== codec.namespace);
  return pacer.map(counts, (each) => ({ channel: codec.decodeKey(each.name, 0), count: each.count }));
}

/** @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE */
function interestOf(codec: ViewCodec, what: unknown): Interest {
  if (!isPlainObject(what)) return { kind: recordKinds.name, name: codec.key(what, 'channel') };
  const [given, ...others] = Reflect.ownKeys(what).filter((name) => Reflect.get(what, name) !== undefined);
  if (others.length === 0 && given === 'prefix')
    return { kind: recordKinds.prefix, name: codec.key(what['prefix'], 'channel.prefix') };
  if (others.length === 0 && what['all'] === true) return { kind: recordKinds.prefix, name: codec.namespace };
  throw invalid('channel', 'must be a name, { prefix } or { all: true }');
}
