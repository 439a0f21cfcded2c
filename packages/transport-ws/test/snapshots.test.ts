import type { SnapshotMeta, SnapshotSink, SnapshotSource } from '@coterie/raft';
import { describe, expect, it } from 'vitest';
import { decodeReceiverMessage, encodeBegin, encodeChunk, encodeEnd } from '../src/snapshot/snapshot-wire.js';
import { Caller, open, openPair, openWired, pause, quick, until, type End } from './ends.js';

const limits = { ...quick, snapshotChunkBytes: 10_000, snapshotWindowBytes: 40_000 };
const conf = { voters: [1, 2], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
const content = Uint8Array.from({ length: 500_000 }, (_, i) => (i * 13 + (i >> 8)) & 0xff);
const meta: SnapshotMeta = { index: 9, term: 2, conf, size: content.length };

function source(bytes: Uint8Array = content, onRead: (offset: number) => void = () => undefined): SnapshotSource {
  return {
    size: bytes.length,
    read: async (offset, length) => {
      onRead(offset);
      return bytes.subarray(offset, offset + length);
    },
    close: async () => undefined,
  };
}

/** Keeps its data across transfers, like a store that can resume. */
class Store {
  readonly chunks: Uint8Array[] = [];
  length = 0;
  readonly ends: string[] = [];
  onWrite: () => Promise<void> = async () => undefined;
  onCommit: () => Promise<void> = async () => undefined;

  sink(): SnapshotSink {
    return {
      offset: this.length,
      write: async (chunk) => {
        await this.onWrite();
        this.chunks.push(new Uint8Array(chunk));
        this.length += chunk.length;
      },
      commit: async () => {
        await this.onCommit();
        this.ends.push('commit');
      },
      abort: async () => void this.ends.push('abort'),
    };
  }
}

/** Blocks a disk operation until the test opens the gate. */
class Gate {
  #open: (() => void) | undefined;
  readonly #opened = new Promise<void>((resolve) => (this.#open = resolve));
  tried = false;

  pass(): Promise<void> {
    this.tried = true;
    return this.#opened;
  }

  open(): void {
    this.#open?.();
  }
}

/** Sends a snapshot to the second end. */
const ship = (a: End, from = source(), about = meta): Promise<'ok' | 'failed'> =>
  a.transport.sendSnapshot(2, about, from, { signal: new AbortController().signal });

async function pairWithStore(change = {}): Promise<{ a: End; b: End; store: Store }> {
  const [a, b] = await openPair({ limits: { ...limits, ...change } });
  const store = new Store();
  b.takeSnapshot = async () => store.sink();
  return { a, b, store };
}

describe('a snapshot transfer', () => {
  it("resumes at the sink's offset after the connection is cut", async () => {
    const { a, b, wire } = await openWired(limits);
    const store = new Store();
    b.takeSnapshot = async () => store.sink();
    let cuts = 0;
    wire.onForward = (total) => {
      if (total < (cuts + 1) * 150_000 || cuts >= 3) return;
      cuts++;
      wire.cut();
    };
    const read: number[] = [];
    const outcome = await ship(
      a,
      source(content, (at) => read.push(at)),
    );
    expect([outcome, cuts]).toEqual(['ok', 3]);
    expect(Buffer.concat(store.chunks).equals(content)).toBe(true);
    expect(store.ends).toEqual(['abort', 'abort', 'abort', 'commit']);
    // The sink's data was not read again: each cut repeats at most one window.
    expect(read.length * 10_000).toBeLessThanOrEqual(content.length + cuts * (limits.snapshotWindowBytes + 10_000));
  });

  it('restarts from the beginning if the receiver has lost its partial data', async () => {
    const { a, b, wire } = await openWired(limits);
    const stores: Store[] = [];
    // Every connection finds a receiver that was started anew.
    b.takeSnapshot = async () => {
      stores.push(new Store());
      return stores.at(-1)!.sink();
    };
    let cut = false;
    wire.onForward = (total) => {
      if (cut || total < 200_000) return;
      cut = true;
      wire.cut();
    };
    expect(await ship(a)).toBe('ok');
    expect(stores).toHaveLength(2);
    expect(stores[0]?.length).toBeGreaterThan(0);
    expect(Buffer.concat(stores[1]?.chunks ?? []).equals(content)).toBe(true);
  });

  it('fails without a retry if an attempt makes no progress', async () => {
    const { a, b, wire } = await openWired(limits);
    let offered = 0;
    b.takeSnapshot = async () => {
      offered++;
      wire.cut();
      return new Store().sink();
    };
    expect(await ship(a)).toBe('failed');
    expect(offered).toBe(1);
  });

  it('has at most snapshotWindowBytes in flight, however slow the sink', async () => {
    const { a, store } = await pairWithStore();
    let [read, most] = [0, 0];
    store.onWrite = async () => {
      most = Math.max(most, read - store.length);
      await new Promise(setImmediate);
    };
    const outcome = await ship(
      a,
      source(content, (at) => (read = at + 10_000)),
    );
    expect(outcome).toBe('ok');
    expect(most).toBeGreaterThan(10_000);
    expect(most).toBeLessThanOrEqual(limits.snapshotWindowBytes);
  });

  it('completes when its source returns one byte per read', async () => {
    const { a, store } = await pairWithStore();
    const crumbs: SnapshotSource = { ...source(), size: 5000, read: async (at) => content.subarray(at, at + 1) };
    const small = { ...meta, size: 5000 };
    expect(await ship(a, crumbs, small)).toBe('ok');
    expect(Buffer.concat(store.chunks).equals(content.subarray(0, 5000))).toBe(true);
  });

  it("succeeds although the sink's commit takes longer than snapshotStallMs", async () => {
    const { a, store } = await pairWithStore({ snapshotStallMs: 2_000, pingIntervalMs: 60_000 });
    store.onCommit = () => pause(3_000);
    expect(await ship(a)).toBe('ok');
    expect(store.ends).toEqual(['commit']);
  });

  it('fails when the receiver is silent for snapshotStallMs', async () => {
    const { a, b, wire } = await openWired({ ...limits, snapshotStallMs: 100, pingIntervalMs: 60_000 });
    b.takeSnapshot = async () => {
      wire.freeze();
      return new Store().sink();
    };
    expect(await ship(a)).toBe('failed');
  });

  it('fails if another transfer to the same peer is in progress', async () => {
    const { a, store } = await pairWithStore();
    const gate = new Gate();
    store.onWrite = () => gate.pass();
    const first = ship(a);
    await until('under way', () => gate.tried);
    expect(await ship(a)).toBe('failed');
    gate.open();
    expect(await first).toBe('ok');
  });

  it('commits an empty snapshot', async () => {
    const { a, store } = await pairWithStore();
    const empty = { ...meta, size: 0 };
    expect(await ship(a, source(new Uint8Array()), empty)).toBe('ok');
    expect([store.length, ...store.ends]).toEqual([0, 'commit']);
  });

  it.each(['sender', 'receiver'])(
    'fails and aborts the sink when the %s removes the other from its peers',
    async (who) => {
      const { a, b, store } = await pairWithStore();
      const gate = new Gate();
      store.onWrite = () => gate.pass();
      const transfer = ship(a);
      await until('under way', () => gate.tried);
      (who === 'sender' ? a : b).transport.setPeers([]);
      expect(await transfer).toBe('failed');
      gate.open();
      await until('aborted', () => store.ends.includes('abort'));
    },
  );

  it('fails when the receiver closes, and a hanging sink does not block that close()', async () => {
    const { a, b, store } = await pairWithStore();
    store.onWrite = () => new Promise(() => undefined);
    const transfer = ship(a);
    await until('under way', () => store.length === 0 && b.journal.lines.length > 0);
    await b.transport.close();
    expect(await transfer).toBe('failed');
  });
});

describe('a receiver of snapshots', () => {
  async function visited(): Promise<{ b: End; store: Store; caller: Caller; said: () => string[] }> {
    const b = await open(2, { limits });
    b.transport.setPeers([{ id: 1, name: 'n1', address: 'ws://127.0.0.1:9' }]);
    const store = new Store();
    b.takeSnapshot = async () => store.sink();
    const caller = await new Caller(b.transport.address ?? '').enter({ id: 1, name: 'n1' }, b, 'snapshot');
    return { b, store, caller, said: () => caller.messages.map((note) => decodeReceiverMessage(note).type) };
  }
  /** A transfer whose first chunk is being written, until the gate opens. */
  async function stuck(store: Store, caller: Caller): Promise<Gate> {
    const gate = new Gate();
    store.onWrite = () => gate.pass();
    caller.ws.send(encodeBegin(meta, 2000));
    await until('go', () => caller.messages.length > 0);
    caller.ws.send(encodeChunk(content.subarray(0, 1000)));
    await until('writing', () => gate.tried);
    return gate;
  }
  const damaged = (): Uint8Array => {
    const chunk = encodeChunk(content.subarray(0, 1000));
    chunk[500] = (chunk[500] ?? 0) ^ 1;
    return chunk;
  };

  it.each<[string, () => Uint8Array[]]>([
    ['a damaged chunk', () => [encodeBegin(meta, 2000), damaged()]],
    [
      'an end message before all bytes have arrived',
      () => [encodeBegin(meta, 2000), encodeChunk(content.subarray(0, 1000)), encodeEnd()],
    ],
    ['more bytes than were announced', () => [encodeBegin(meta, 500), encodeChunk(content.subarray(0, 1000))]],
    ['an empty chunk', () => [encodeBegin(meta, 2000), encodeChunk(new Uint8Array())]],
    ['a second begin message', () => [encodeBegin(meta, 2000), encodeBegin(meta, 2000)]],
    ['a malformed message', () => [encodeBegin(meta, 2000), Uint8Array.of(0x91, 0x63)]],
    [
      'more bytes in flight than snapshotWindowBytes',
      () => [encodeBegin(meta, 500_000), encodeChunk(content.subarray(0, 40_001))],
    ],
  ])('aborts its sink on %s', async (_, frames) => {
    const { store, caller } = await visited();
    const [begin = new Uint8Array(), ...rest] = frames();
    caller.ws.send(begin);
    await until('go', () => caller.messages.length > 0);
    for (const frame of rest) caller.ws.send(frame);
    await until('aborted', () => store.ends.length > 0);
    expect(store.ends).toEqual(['abort']);
    await caller.closed;
  });

  it('aborts its sink when the sender hangs up', async () => {
    const { store, caller } = await visited();
    caller.ws.send(encodeBegin(meta, 2000));
    await until('go', () => caller.messages.length > 0);
    caller.ws.terminate();
    await until('aborted', () => store.ends.length > 0);
    expect(store.ends).toEqual(['abort']);
  });

  it('logs the error of a failed commit, and sends the sender a refusal without its details', async () => {
    const { b, store, caller, said } = await visited();
    store.onCommit = () => Promise.reject(new Error('secret path /var/lib'));
    caller.ws.send(encodeBegin(meta, 1000));
    await until('go', () => said().includes('go'));
    caller.ws.send(encodeChunk(content.subarray(0, 1000)));
    caller.ws.send(encodeEnd());
    await until('refused', () => said().includes('refused'));
    expect(said()).toEqual(['go', 'written', 'refused']);
    expect(Buffer.concat(caller.messages).toString()).not.toContain('secret');
    expect(b.journal.lines.join('\n')).toContain('secret path');
  });

  it('lets a newer transfer of the same peer replace an older one, one sink at a time', async () => {
    const { b, store, caller } = await visited();
    const gate = await stuck(store, caller);
    const second = await new Caller(b.transport.address ?? '').enter({ id: 1, name: 'n1' }, b, 'snapshot');
    second.ws.send(encodeBegin(meta, 2000));
    await caller.closed;
    await pause(30);
    expect([second.messages.length, store.ends.length]).toEqual([0, 0]);
    gate.open();
    await until('the second begins', () => second.messages.length === 1);
    expect(store.ends).toEqual(['abort']);
  });

  it('keeps only the newest transfer waiting while a sink is stuck', async () => {
    const { b, store, caller } = await visited();
    const gate = await stuck(store, caller);
    const later: Caller[] = [];
    for (let i = 0; i < 3; i++) {
      const next = await new Caller(b.transport.address ?? '').enter({ id: 1, name: 'n1' }, b, 'snapshot');
      next.ws.send(encodeBegin(meta, 2000));
      later.push(next);
      // The second sender disconnects. Later ones must not conclude that the sink is free.
      if (i === 0) {
        next.ws.terminate();
        await pause(30);
      }
    }
    const [second, third, fourth] = later;
    await Promise.all([caller.closed, second?.closed, third?.closed]);
    await pause(30);
    expect([fourth?.messages.length, store.ends.length]).toEqual([0, 0]);
    gate.open();
    await until('the newest begins', () => fourth?.messages.length === 1);
    expect(store.ends).toEqual(['abort']);
  });
});
