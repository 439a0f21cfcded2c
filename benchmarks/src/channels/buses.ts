import type { Kv } from 'coterie';
import type { Redis } from 'ioredis';
import type { Bus } from './traffic.js';

/** Ends the run with an error. */
export type Fail = (error: unknown) => void;

/** A subscribed connection of Redis cannot publish, so a process has two. */
export interface RedisConnections {
  readonly publisher: Redis;
  readonly subscriber: Redis;
}

/** Coterie would only log a listener's error. */
export function coterieBus(kv: Kv, fail: Fail): Bus {
  const view = kv.withEncoding({ value: 'bytes' });
  return {
    publish: (channel, message) => void view.publish(channel, message).catch(fail),
    subscribe: (channel, listener) =>
      view.subscribe(
        channel,
        ({ value }) => {
          try {
            listener(Buffer.from(value.buffer, value.byteOffset, value.length));
          } catch (error) {
            fail(error);
          }
        },
        { onGap: () => fail(new Error(`a gap was reported on ${channel}`)) },
      ),
  };
}

export function redisBus({ publisher, subscriber }: RedisConnections, fail: Fail): Bus {
  const listeners = new Map<string, (message: Buffer) => void>();
  subscriber.on('messageBuffer', (channel: Buffer, message: Buffer) => {
    try {
      listeners.get(channel.toString())!(message);
    } catch (error) {
      fail(error);
    }
  });
  return {
    publish: (channel, message) => void publisher.publish(channel, message).catch(fail),
    subscribe(channel, listener) {
      listeners.set(channel, listener);
      return subscriber.subscribe(channel);
    },
  };
}
