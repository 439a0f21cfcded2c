/*
 * The log's own thread: synchronous writes and syncs behind a ring in shared memory.
 *
 * Not in the pool of libuv, whose four threads are shared with the application's password hashing, name look-ups and
 * file work: beside those a sync that takes 0.2 ms waits for hundreds.
 */
import { parentPort, receiveMessageOnPort, workerData, type MessagePort } from 'node:worker_threads';
import { DirectoryGuard } from '../files/directory-guard.js';
import { isOutOfDescriptors, systemErrorCode } from '../files/storage-error.js';
import { BorrowedBlocks } from './lent-blocks.js';
import type { LogPosition } from './payloads.js';
import { RingConsumer, type RingGroup, type SharedRing } from './ring.js';
import { outOfSpaceRetryMs, SegmentWriter, type WriterInit } from './segment-writer.js';

/** What the thread is started with. */
export interface WalThreadData {
  readonly coterieWal: true;
  readonly ring: SharedRing;
  readonly blocks: MessagePort;
  /** Carries the read requests. The thread never yields, and Deno cannot poll `parentPort`. */
  readonly reads: MessagePort;
  readonly init: WriterInit;
  readonly dataDir?: string | undefined;
}

/** Asks the thread for entries. */
export interface ReadRequest {
  readonly from: LogPosition;
  readonly maxBytes: number;
}

/** The thread's responses, in request order: a page, or why there is none. See {@link WalRunner.read}. */
export interface ReadAnswer {
  readonly page?: Uint8Array | undefined;
  readonly error?: WalThreadFailure;
}

/** How the thread reports the failure that ends it. */
export interface WalThreadFailure {
  readonly code?: string | undefined;
  readonly message: string;
}

/** The attempts to open the log's files while no descriptor is free, and the pause between them: a minute in all. */
const openTriesMax = 600;
const openRestMs = 100;

const guard = new DirectoryGuard();

function openWriter(init: WriterInit): SegmentWriter {
  for (let tries = 1; ; tries++) {
    try {
      return new SegmentWriter(guard.files, init);
    } catch (error) {
      if (tries >= openTriesMax || !isOutOfDescriptors(error)) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, openRestMs);
    }
  }
}

/** @returns whether there was a read request */
function answerRead(writer: SegmentWriter, reads: MessagePort, port: MessagePort): boolean {
  const asked = receiveMessageOnPort(reads) as { message: ReadRequest } | undefined;
  if (asked === undefined) return false;
  let answer: ReadAnswer;
  try {
    answer = { page: writer.read(asked.message.from, asked.message.maxBytes) };
  } catch (error) {
    answer = { error: failureOf(error) };
  }
  port.postMessage(answer, answer.page === undefined ? [] : [answer.page.buffer as ArrayBuffer]);
  return true;
}

function run(ring: RingConsumer, { init, reads, dataDir }: WalThreadData, port: MessagePort): void {
  if (dataDir !== undefined) guard.watch(dataDir);
  const writer = openWriter(init);
  let answered = 0;
  /** Serves one read request at a time, because batches wait meanwhile. @returns whether there was one */
  const answerOne = (): boolean => {
    if (ring.questions === answered || !answerRead(writer, reads, port)) return false;
    answered = (answered + 1) | 0;
    return true;
  };
  for (;;) {
    // Both are read before checking for work, so that a later batch ends the wait, and batches published before a close
    // are still written.
    const seen = ring.seen();
    const closing = ring.closing;
    const group = ring.take();
    if (group !== undefined) {
      writeGroup(writer, ring, group);
      answerOne();
      continue;
    }
    if (closing) {
      writer.close();
      return;
    }
    if (answerOne()) continue;
    const next = writer.maintain(true);
    ring.reportSpace(writer.outOfSpace);
    if (next !== 'more') ring.wait(seen, next === 'retry' ? outOfSpaceRetryMs : Infinity);
  }
}

function writeGroup(writer: SegmentWriter, ring: RingConsumer, group: RingGroup): void {
  for (const region of group.regions) writer.write(region);
  ring.written(group);
  if (group.mustSync) writer.sync();
  // After the write, so that nothing is acknowledged that went to a deleted file.
  guard.checked(ring).completed(group, writer.syncCount);
  while (writer.maintain(false) === 'more');
  ring.reportSpace(writer.outOfSpace);
}

function failureOf(error: unknown): WalThreadFailure {
  return { code: systemErrorCode(error), message: error instanceof Error ? error.message : String(error) };
}

function main(data: WalThreadData, port: MessagePort): void {
  try {
    run(new RingConsumer(data.ring, new BorrowedBlocks(data.blocks)), data, port);
  } catch (error) {
    port.postMessage(failureOf(error));
  }
}

const data = workerData as WalThreadData | null;
const port = parentPort;
if (port !== null && data?.coterieWal === true) main(data, port);
