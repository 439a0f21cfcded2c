import type { EnginePort } from '@coterie/kv';
import type { ProcessTime, VirtualTime } from '@coterie/raft/testing';

type Listener = (message: unknown) => void;

export interface WireWorld {
  readonly time: VirtualTime;
  /** Draws a one-way latency, in ms. */
  readonly latencyMs: () => number;
}

/** A process at the end of a wire. */
export interface WireProcess {
  readonly process: ProcessTime;
  readonly dead: boolean;
}

interface Frame {
  readonly messages: Payload[];
  readonly sentMs: number;
  readonly dueMs: number;
}

/** The retransmission interval on a cut link, in ms. */
const resendMs = 50;
/** Consecutive keepalives that may be missed before a connection is dropped. */
const missesMax = 1;
const beatsPerKeepAlive = 2;

/** What a connection carries: keepalives, its end, and data. */
type Payload = 'ping' | 'pong' | 'end' | { readonly data: unknown };

/** One direction of a connection. Until it breaks, everything arrives in order, late if the link was cut. */
class WireDirection {
  readonly #world: WireWorld;
  readonly #cut: () => boolean;
  readonly #arrived: (message: Payload) => void;
  readonly #frames: Frame[] = [];
  #moving = false;

  constructor(world: WireWorld, cut: () => boolean, arrived: (message: Payload) => void) {
    this.#world = world;
    this.#cut = cut;
    this.#arrived = arrived;
  }

  /** Messages sent at the same moment share one frame. */
  send(message: Payload): void {
    const { now } = this.#world.time;
    const last = this.#frames.at(-1);
    if (last?.sentMs === now) {
      last.messages.push(message);
      return;
    }
    this.#frames.push({ messages: [message], sentMs: now, dueMs: now + this.#world.latencyMs() });
    if (!this.#moving) this.#move();
  }

  #move(): void {
    const [next] = this.#frames;
    this.#moving = next !== undefined;
    if (next !== undefined) this.#world.time.schedule(next.dueMs - this.#world.time.now, () => this.#arrive());
  }

  #arrive(): void {
    if (this.#cut()) {
      this.#world.time.schedule(resendMs, () => this.#arrive());
      return;
    }
    const { messages } = this.#frames.shift()!;
    for (const message of messages) this.#arrived(message);
    this.#move();
  }
}

/**
 * One end of a connection: a port for data, which is cloned, and keepalive pings.
 */
export class WireEnd implements EnginePort {
  readonly #owner: WireProcess;
  readonly #listeners: Record<'message' | 'close', Listener[]> = { message: [], close: [] };
  #outgoing: WireDirection | undefined;
  #closed = false;
  #misses = 0;

  constructor(owner: WireProcess) {
    this.#owner = owner;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** @param keepAliveMs how long the far end may be silent */
  open(world: WireWorld, outgoing: WireDirection, keepAliveMs: number): void {
    this.#outgoing = outgoing;
    const beat = (): void => {
      if (this.#closed || this.#owner.dead) return;
      world.time.schedule(keepAliveMs / beatsPerKeepAlive, () => this.#owner.process.run(beat));
      if (this.#misses > missesMax) this.terminate();
      else {
        this.#misses++;
        this.#outgoing?.send('ping');
      }
    };
    beat();
  }

  on(event: 'message' | 'messageerror' | 'close', listener: Listener): this {
    if (event !== 'messageerror') this.#listeners[event].push(listener);
    return this;
  }

  postMessage(message: unknown): void {
    if (!this.#closed) this.#outgoing?.send({ data: structuredClone(message) });
  }

  /** Earlier messages are sent first. */
  close(): void {
    this.terminate();
  }

  /** Notifies the far end, if it can be reached. */
  terminate(): void {
    if (this.#closed) return;
    this.#outgoing?.send('end');
    this.#end();
  }

  /** Handles a frame from the far end. */
  receive(frame: Payload): void {
    this.#owner.process.run(() => {
      if (this.#closed) return;
      this.#misses = 0;
      if (frame === 'end') this.#end();
      else if (frame === 'ping') this.#outgoing?.send('pong');
      else if (frame !== 'pong') for (const listener of this.#listeners.message) listener(frame.data);
    });
  }

  ref(): void {
    // Nothing in a simulated world is kept alive by a socket.
  }

  unref(): void {
    // As above.
  }

  #end(): void {
    this.#closed = true;
    for (const listener of this.#listeners.close) listener(undefined);
  }
}

/** Creates an open connection. Like a socket, it breaks as a whole, and each end detects that separately. */
export function joinEnds(
  world: WireWorld,
  client: { readonly owner: WireProcess; readonly cut: () => boolean; readonly keepAliveMs: number },
  member: { readonly owner: WireProcess; readonly cut: () => boolean; readonly keepAliveMs: number },
): readonly [client: WireEnd, member: WireEnd] {
  const ends = [new WireEnd(client.owner), new WireEnd(member.owner)] as const;
  ends[0].open(world, new WireDirection(world, client.cut, (frame) => ends[1].receive(frame)), client.keepAliveMs);
  ends[1].open(world, new WireDirection(world, member.cut, (frame) => ends[0].receive(frame)), member.keepAliveMs);
  return ends;
}
