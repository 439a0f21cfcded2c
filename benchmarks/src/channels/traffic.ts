// The publisher and the subscribers of the message cases. They are the same for Coterie and Redis.
import type { TurnLimit, TurnResult } from '../method/turn-limit.js';
import type { Load } from './cases.js';
import { SendWindow } from './send-window.js';

/** Publish/subscribe of either system. A failed call, a listener's error or a gap fails the run. */
export interface Bus {
  publish(channel: string, message: Buffer): void;
  subscribe(channel: string, listener: (message: Buffer) => void): Promise<unknown>;
}

/** Runs one turn of a load. */
export type RunLoad = (load: Load, limit: TurnLimit) => Promise<TurnResult>;

/** The offsets in a message: its number on its channel, its size, its subscribers, and the size of its answer. */
const field = { n: 0, bytes: 4, subscribers: 8, answerBytes: 12 };
const headerBytes = 16;

/** Subscriber 0 receives all messages, and subscriber 1 only those of the fan-out. */
export async function answerMessages(bus: Bus, subscriber: number): Promise<void> {
  const answers = `answers/${subscriber}`;
  for (const subscribers of [1, 2].slice(subscriber)) {
    let expected = 0;
    await bus.subscribe(`to/${subscribers}`, (message) => {
      const n = message.readUInt32LE(field.n);
      if (n !== expected) throw new Error(`message ${n} arrived instead of ${expected}`);
      if (message.length !== message.readUInt32LE(field.bytes)) throw new Error(`message ${n} has the wrong size`);
      expected++;
      const answerBytes = message.readUInt32LE(field.answerBytes);
      if (answerBytes > 0) bus.publish(answers, message.subarray(0, answerBytes));
    });
  }
}

/** Subscribes to the answers of both subscribers. */
export async function startPublisher(bus: Bus): Promise<RunLoad> {
  const windows = [new SendWindow(), new SendWindow()];
  for (const subscriber of [0, 1]) {
    await bus.subscribe(`answers/${subscriber}`, (answer) =>
      windows[answer.readUInt32LE(field.subscribers) - 1]!.confirm(subscriber, answer.readUInt32LE(field.n)),
    );
  }
  return (load, limit) => {
    const { bytes, inFlight, subscribers, echo } = load;
    const channel = `to/${subscribers}`;
    // ioredis does not copy a message, so its buffer is reused only after the confirmation.
    const messages = Array.from({ length: inFlight }, () => Buffer.alloc(bytes, 'x'));
    return windows[subscribers - 1]!.run(load, limit, (n, needsAnswer) => {
      const message = messages[n % inFlight]!;
      message.writeUInt32LE(n, field.n);
      message.writeUInt32LE(bytes, field.bytes);
      message.writeUInt32LE(subscribers, field.subscribers);
      message.writeUInt32LE(echo ? bytes : needsAnswer ? headerBytes : 0, field.answerBytes);
      bus.publish(channel, message);
    });
  };
}
