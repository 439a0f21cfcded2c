import type { VirtualTime } from '@coterie/raft/testing';
import type { EventLoop } from './event-loop.js';

/** A link's direction, or a disk. It serves one packet at a time, in order of arrival. */
export class Resource {
  #freeMs = 0;

  /** @param rate in bytes per ms */
  constructor(readonly rate: () => number) {}

  /** It serves nothing more until then. */
  pause(untilMs: number): void {
    this.#freeMs = Math.max(this.#freeMs, untilMs);
  }

  /** @returns when it will have served these bytes */
  take(bytes: number, nowMs: number): number {
    return (this.#freeMs = Math.max(this.#freeMs, nowMs) + bytes / this.rate());
  }
}

/**
 * One direction of a connection, or one thread's writes. It keeps its order, and takes turns with the other flows on
 * its resources, packet by packet.
 */
export class Flow {
  /** Called when a packet has arrived, with whether it completes an item. */
  onPacket: ((bytes: number, completes: boolean) => void) | undefined;
  backlogBytes = 0;
  readonly #items: { left: number; readonly arrived: () => void }[] = [];
  #busy = false;

  constructor(
    readonly time: VirtualTime,
    readonly resources: readonly Resource[],
    readonly delayMs: number,
    readonly packetBytes: number,
    /** The event loop that handles what arrives, if any. */
    readonly receiver?: EventLoop,
  ) {}

  send(bytes: number, arrived: () => void): void {
    this.#items.push({ left: bytes, arrived });
    this.backlogBytes += bytes;
    if (!this.#busy) this.#sendPacket();
  }

  carry(bytes: number): Promise<void> {
    return new Promise((resolve) => this.send(bytes, resolve));
  }

  #sendPacket(): void {
    const [items, { time }] = [this.#items, this];
    this.#busy = items.length > 0;
    if (!this.#busy) return;
    const bytes = Math.min(this.packetBytes, this.backlogBytes);
    this.backlogBytes -= bytes;
    let [room, count] = [bytes, 0];
    while (count < items.length && items[count]!.left <= room) room -= items[count++]!.left;
    const whole = items.splice(0, count);
    if (room > 0) items[0]!.left -= room;
    const sentMs = Math.max(...this.resources.map((each) => each.take(bytes, time.now)));
    const deliver = (): void => {
      this.onPacket?.(bytes, count > 0);
      for (const { arrived } of whole) arrived();
    };
    time.schedule(sentMs - time.now, () => {
      time.schedule(this.delayMs, () => (this.receiver === undefined ? deliver() : this.receiver.io(deliver)));
      this.#sendPacket();
    });
  }
}
