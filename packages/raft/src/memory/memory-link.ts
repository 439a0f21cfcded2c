import type { Random } from '../core/ready.js';
import { copyFrame, frameSize, type Frame } from './frame-copy.js';
import type { NetworkCounters, NetworkFaults } from './network-faults.js';

export interface LinkHost {
  faults(): NetworkFaults;
  readonly counters: NetworkCounters;
  readonly random: Random;
  /** The limit on frames in flight on one link. */
  readonly maxFrames: number;
  schedule(delayMs: number, fn: () => void): void;
  /** Calls `arrive` now, or once the link is no longer clogged. */
  pass(arrive: () => void): void;
}

/** True with this probability, to one in a million. A probability of 0 draws nothing, so it does not affect a seed. */
export function happens(random: Random, chance: number): boolean {
  return chance > 0 && random.nextInt(1_000_000) < chance * 1_000_000;
}

const drawSteps = 1_000_000;
/** How many times longer a frame with tail latency takes. */
const tailFactor = 20;

/** The minimum latency plus a random whole number of ms, plus the delays that the faults add. */
export function drawLatency(random: Random, faults: NetworkFaults): number {
  const spread = Math.floor(faults.maxLatencyMs - faults.minLatencyMs);
  let ms = faults.minLatencyMs + (spread > 0 ? random.nextInt(spread + 1) : 0);
  if (faults.meanExtraMs > 0) ms -= faults.meanExtraMs * Math.log(1 - random.nextInt(drawSteps) / drawSteps);
  return happens(random, faults.tail) ? ms * tailFactor : ms;
}

interface InFlight {
  readonly deliver: () => void;
  arrived: boolean;
}

/**
 * One direction of one connection. It delivers in the order of sending, whatever the scheduler does.
 *
 * A frame that is due waits for older ones, as in a TCP stream. There is no order across connections.
 */
class MemoryConnection {
  #inFlight: InFlight[] = [];

  /** @returns the function to call when the frame's latency has elapsed */
  put(deliver: () => void): () => void {
    const frame: InFlight = { deliver, arrived: false };
    this.#inFlight.push(frame);
    return () => {
      frame.arrived = true;
      while (this.#inFlight[0]?.arrived === true) this.#inFlight.shift()?.deliver();
    };
  }

  /** Drops the frames in flight. @returns their number */
  break(): number {
    const lost = this.#inFlight.length;
    this.#inFlight = [];
    return lost;
  }
}

/** All connections from one member to another. New frames use the current one. */
export class MemoryLink {
  readonly #host: LinkHost;
  readonly #deliver: (frame: Frame) => void;
  #current = new MemoryConnection();
  #inFlight = 0;
  #lastSent = 0;
  #newestDelivered = 0;

  /** @param deliver the receiving end, which may drop the frame */
  constructor(host: LinkHost, deliver: (frame: Frame) => void) {
    this.#host = host;
    this.#deliver = deliver;
  }

  /** @returns false if the frame was dropped because too many are in flight */
  send(frame: Frame): boolean {
    const { counters, random } = this.#host;
    const faults = this.#host.faults();
    if (this.#inFlight >= this.#host.maxFrames) {
      counters.overflow += frameSize(frame);
      return false;
    }
    const survivors = this.#lose(frame);
    if (survivors === undefined) return true;
    if (happens(random, faults.reconnect)) {
      counters.reconnects++;
      this.#current = new MemoryConnection();
    }
    const sequence = ++this.#lastSent;
    this.#transmit(this.#current, sequence, copyFrame(survivors));
    if (happens(random, faults.duplicate)) {
      counters.duplicated += frameSize(survivors);
      this.#transmit(new MemoryConnection(), sequence, copyFrame(survivors));
    }
    return true;
  }

  #transmit(connection: MemoryConnection, sequence: number, frame: Frame): void {
    this.#inFlight++;
    const arrive = connection.put(() => {
      this.#inFlight--;
      if (sequence < this.#newestDelivered) this.#host.counters.overtaken++;
      else this.#newestDelivered = sequence;
      this.#deliver(frame);
    });
    this.#host.schedule(drawLatency(this.#host.random, this.#host.faults()), () => this.#host.pass(arrive));
  }

  /** Breaks the current connection mid-transfer. The next frame opens a new one. */
  reset(): void {
    const lost = this.#current.break();
    this.#inFlight -= lost;
    this.#host.counters.reset += lost;
    this.#current = new MemoryConnection();
  }

  /** Drops single messages, not whole frames, because a gap inside a frame is the harder case for Raft. */
  #lose(frame: Frame): Frame | undefined {
    const { counters, random } = this.#host;
    const faults = this.#host.faults();
    if ('bytes' in frame) {
      if (!happens(random, faults.loss)) return frame;
      counters.lost++;
      return undefined;
    }
    const messages = frame.messages.filter(() => !happens(random, faults.loss));
    counters.lost += frame.messages.length - messages.length;
    return messages.length === 0 ? undefined : { messages };
  }
}
