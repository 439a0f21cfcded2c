import { getHeapStatistics } from 'node:v8';

/** Above glibc's largest threshold for `mmap`, so that a buffer's pages never become resident. */
const bufferBytes = 33 * 2 ** 20;
/** A collection takes time in proportion to the heap. So one buffer stands for at least this share of the heap. */
const heapShare = 1 / 4;
/** V8 starts a collection at the second buffer. */
const buffersMax = 16;

let bytesUntilReport = bufferBytes;
const buffers: WeakRef<ArrayBuffer>[] = [];

/**
 * Tells V8 about native memory that only a full garbage collection frees, so that it schedules one in time. Node 24
 * otherwise lets hundreds of MiB pile up, because little else reaches its old generation.
 *
 * JavaScript cannot call `napi_adjust_external_memory`. But V8 counts the size of an `ArrayBuffer` in the same way, and
 * one that only a `WeakRef` holds also lasts until a full collection.
 */
export function reportNativeGarbage(bytes: number): void {
  bytesUntilReport -= bytes;
  if (bytesUntilReport > 0) return;
  bytesUntilReport = Math.max(bufferBytes, getHeapStatistics().used_heap_size * heapShare);
  try {
    buffers.push(new WeakRef(new ArrayBuffer(bufferBytes)));
  } catch {
    // Without address space, V8 has already tried a full collection.
  }
  if (buffers.length > buffersMax) buffers.shift();
}
