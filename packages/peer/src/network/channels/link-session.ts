import { invariant } from '@coterie/errors';
import {
  FlightWindow,
  pieceBytesMax,
  recordBytes,
  RecordQueue,
  RecordReader,
  windowBytesMax,
  type Backlog,
  type ChannelRecord,
} from '@coterie/kv/parts';
import type { Clock, Random, TurnScheduler } from '@coterie/raft';

/** The first byte of a piece. */
export const channelsKind = 5;

/** u8 kind, f64 cluster uid, u32 epochs of the sender and the receiver, f64 offset, f64 acknowledged offset. */
export const pieceHeadBytes = 33;
const emptyHead = new Uint8Array(pieceHeadBytes);
const at = { uid: 1, from: 9, to: 13, offset: 17, acknowledged: 25 } as const;

/** The interval at which `tick` is called. Silence is counted in ticks, so that a local stall is not taken for it. */
export const tickMs = 100;
/** An idle session sends an empty piece this often. Its offset reveals a lost tail. */
const beatTicks = 10;
/** A session that has received nothing for this long is replaced. */
const deadTicks = 50;
/** This much is acknowledged at once. Less waits for the next piece or tick, which halves the packets of a dialog. */
const promptBytes = 4 * 1024;

/** What a session needs from its member. */
export interface SessionHost {
  readonly uid: number;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Random;
  readonly turns: TurnScheduler;
  send(piece: Uint8Array): void;
}

/** What a session reports. */
export interface SessionEvents {
  /** Both streams start anew. The first records should be pushed now. */
  opened(): void;
  /** Records of an open session may have been lost, in either direction. */
  broke(): void;
  /** Returns false if the record has to wait. The owner then calls `deliver`. */
  received(record: ChannelRecord): boolean;
}

/** The state of both streams between two epochs. */
class Streams {
  readonly queue = new RecordQueue();
  readonly window = new FlightWindow();
  readonly reader = new RecordReader();
  receivedBytes = 0;
  /** The records from `handled` on wait for the hub. They are not acknowledged, so the sender's window limits them. */
  records: ChannelRecord[] = [];
  handled = 0;
  /** The offset up to which the hub has handled the records, or they are still incomplete. */
  handledBytes = 0;
  /** The offset that the other end was last told. */
  reportedBytes = 0;

  /** The offset of the first record that is not handled. */
  recordOffset = 0;

  constructor(readonly remoteEpoch: number) {}
}

/** The cluster that a piece belongs to. Undefined if it is too short. */
export function uidOfPiece(piece: Uint8Array): number | undefined {
  return piece.length < pieceHeadBytes ? undefined : viewOf(piece).getFloat64(at.uid, true);
}

/**
 * An ordered stream of records in each direction, over a link that may lose, repeat or reorder pieces. Nothing is sent
 * twice: after a loss, the session breaks and a new one opens.
 *
 * Each end has a random epoch, which it pairs with at most one of the other end. So no stream is read twice. An end
 * without a pair sends hellos, which are pieces to the epoch 0:
 *
 * ```text
 * a piece from a new epoch    while unpaired    while paired
 * to 0                        pair              take a new epoch, and pair
 * to this end's epoch         pair              take a new epoch, and send hellos
 * to another epoch            ignore            ignore
 * ```
 *
 * In the second case the sender is paired already. Pairing with it under a new epoch would make it do the same,
 * and so on forever.
 */
export class LinkSession implements Backlog {
  /** Ticks since the other end acknowledged bytes or, while none are in flight, sent some. The owner may reset it. */
  quietTicks = 0;
  readonly #host: SessionHost;
  readonly #events: SessionEvents;
  #epoch = 0;
  #streams: Streams | undefined;
  #ticks = { sinceEpoch: 0, sinceSent: 0, sinceReceived: 0 };
  #isAckScheduled = false;
  #isClosed = false;

  constructor(host: SessionHost, events: SessionEvents) {
    this.#host = host;
    this.#events = events;
    this.#renew();
  }

  get isOpen(): boolean {
    return this.#streams !== undefined;
  }

  /** The bytes that wait for the window. */
  get queuedBytes(): number {
    return this.#streams?.queue.bytes ?? 0;
  }

  get pendingBytes(): number {
    const window = this.#streams?.window;
    return window === undefined ? 0 : this.queuedBytes + window.sentBytes - window.acknowledgedBytes;
  }

  get deliveredBytes(): number {
    return this.#streams?.window.acknowledgedBytes ?? 0;
  }

  /** Queues a record until `flush`. Without an open session, it is dropped. */
  push(record: ChannelRecord): void {
    this.#streams?.queue.push(record);
  }

  flush(): void {
    const streams = this.#streams;
    if (streams === undefined) return;
    const { queue, window } = streams;
    while (queue.bytes > 0 && window.freeBytes > 0) {
      const offset = window.sentBytes;
      const piece = Buffer.concat([emptyHead, ...queue.takeParts(window.pieceBytes)]);
      window.add(piece.length - pieceHeadBytes, this.#host.clock.now());
      this.#send(piece, offset);
    }
  }

  /** Sends an empty piece: a hello, or the offsets of an open session. */
  greet(): void {
    this.#send(Buffer.allocUnsafe(pieceHeadBytes), this.#streams?.window.sentBytes ?? 0);
  }

  /** Other data is arriving on the link, and pieces may be queued behind it. */
  heard(): void {
    this.#ticks.sinceReceived = 0;
  }

  /** Takes a piece of this cluster. */
  receive(piece: Uint8Array): void {
    const head = viewOf(piece);
    const from = head.getUint32(at.from, true);
    const to = head.getUint32(at.to, true);
    if (from === 0 || (to !== 0 && to !== this.#epoch)) return;
    if (this.#streams !== undefined && this.#streams.remoteEpoch !== from) {
      this.#break();
      if (to !== 0) {
        this.greet();
        return;
      }
    }
    if (this.#streams === undefined) {
      this.#streams = new Streams(from);
      this.#ticks.sinceReceived = 0;
      this.#events.opened();
    }
    if (to !== 0) this.#read(this.#streams, piece, head);
    // A repeated hello shows that the answer was lost.
    else if (this.queuedBytes === 0) this.greet();
    this.flush();
  }

  #read(streams: Streams, piece: Uint8Array, head: DataView): void {
    const { window } = streams;
    const offset = head.getFloat64(at.offset, true);
    const acknowledged = head.getFloat64(at.acknowledged, true);
    const isWhole = Number.isInteger(offset) && Number.isInteger(acknowledged);
    if (!isWhole || offset > streams.receivedBytes || acknowledged > window.sentBytes) {
      this.restart();
      return;
    }
    this.#ticks.sinceReceived = 0;
    if (acknowledged > window.acknowledgedBytes) {
      window.acknowledge(acknowledged, this.#host.clock.now(), acknowledged - window.acknowledgedBytes >= promptBytes);
      this.quietTicks = 0;
    }
    if (offset < streams.receivedBytes || piece.length === pieceHeadBytes) return;
    if (this.pendingBytes === 0) this.quietTicks = 0;
    streams.receivedBytes += piece.length - pieceHeadBytes;
    try {
      for (const record of streams.reader.read(piece.subarray(pieceHeadBytes))) streams.records.push(record);
    } catch {
      this.restart();
      return;
    }
    if (streams.receivedBytes - streams.handledBytes > windowBytesMax) this.restart();
    else this.deliver();
  }

  /** Passes the received records on, until one has to wait. */
  deliver(): void {
    const streams = this.#streams;
    if (streams === undefined) return;
    const { records } = streams;
    for (; streams.handled < records.length; streams.handled++) {
      const record = records[streams.handled]!;
      if (this.#streams !== streams || !this.#events.received(record)) break;
      streams.recordOffset += recordBytes(record);
    }
    invariant(streams.recordOffset <= streams.receivedBytes, 'a received record is handled once');
    const waits = streams.handled < records.length;
    streams.handledBytes = waits ? Math.max(streams.handledBytes, streams.recordOffset) : streams.receivedBytes;
    invariant(streams.reportedBytes <= streams.handledBytes, 'an acknowledgement is never taken back');
    if (2 * streams.handled >= records.length) {
      streams.records = records.slice(streams.handled);
      streams.handled = 0;
    }
    const owedBytes = streams.handledBytes - streams.reportedBytes;
    // One iteration can read a whole window. If the sender had to wait for that, the two would work in turns.
    if (owedBytes >= pieceBytesMax) this.greet();
    else if (owedBytes >= promptBytes) this.#acknowledgeSoon();
  }

  /** After the replies that listeners have published, which carry the acknowledgement if there are any. */
  #acknowledgeSoon(): void {
    if (this.#isAckScheduled) return;
    this.#isAckScheduled = true;
    this.#host.turns.defer(() => {
      this.#isAckScheduled = false;
      if (this.#owesAck) this.greet();
    });
  }

  get #owesAck(): boolean {
    return this.#streams !== undefined && this.#streams.handledBytes > this.#streams.reportedBytes;
  }

  tick(): void {
    const ticks = this.#ticks;
    this.quietTicks++;
    ticks.sinceEpoch++;
    ticks.sinceSent++;
    if (this.isOpen && ++ticks.sinceReceived >= deadTicks) this.restart();
    // The first hellos may be lost on a link that is still being dialed.
    else if (this.#owesAck || ticks.sinceSent >= beatTicks || (!this.isOpen && ticks.sinceEpoch < beatTicks))
      this.greet();
  }

  /** Breaks an open session, and asks for a new one. */
  restart(): void {
    if (this.#streams === undefined) return;
    this.#break();
    this.greet();
  }

  /** Stops without a report. */
  close(): void {
    this.#isClosed = true;
    this.#streams = undefined;
  }

  #break(): void {
    this.#streams = undefined;
    this.#renew();
    this.#events.broke();
  }

  #renew(): void {
    this.#epoch = 1 + this.#host.random.nextInt(2 ** 31);
    this.#ticks.sinceEpoch = 0;
  }

  #send(piece: Buffer, offset: number): void {
    if (this.#isClosed) return;
    const streams = this.#streams;
    piece[0] = channelsKind;
    piece.writeDoubleLE(this.#host.uid, at.uid);
    piece.writeUInt32LE(this.#epoch, at.from);
    piece.writeUInt32LE(streams?.remoteEpoch ?? 0, at.to);
    piece.writeDoubleLE(offset, at.offset);
    piece.writeDoubleLE(streams?.handledBytes ?? 0, at.acknowledged);
    if (streams !== undefined) streams.reportedBytes = streams.handledBytes;
    this.#ticks.sinceSent = 0;
    this.#host.send(piece);
  }
}

function viewOf({ buffer, byteOffset }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, pieceHeadBytes);
}
