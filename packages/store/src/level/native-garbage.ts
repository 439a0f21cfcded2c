import { getHeapStatistics } from 'node:v8';

/** V8 starts a full collection when external memory has grown by 64 MiB. */
const bufferBytes = 66 * 2 ** 20;
/** A collection takes time in proportion to the heap. So the garbage may also grow to this share of the heap. */
const heapShare = 1 / 2;

/** Since the last full collection, or the last request for one. */
let garbageBytes = 0;
let awaitsCollection = false;

/** Only a full collection frees a registered object. */
const fullCollections = new FinalizationRegistry<undefined>(() => {
  awaitsCollection = false;
  garbageBytes = 0;
});

/**
 * Counts native memory that only a full garbage collection frees, and requests one if V8 has not run any in time.
 * Node 24 otherwise lets hundreds of MiB pile up, because little else reaches its old generation.
 */
export function reportNativeGarbage(bytes: number): void {
  // Bun has no V8, and it measures its heap by walking it, which can stall for seconds.
  if ('bun' in process.versions) return;
  if (!awaitsCollection) {
    awaitsCollection = true;
    fullCollections.register({}, undefined);
  }
  garbageBytes += bytes;
  if (garbageBytes < bufferBytes || garbageBytes < getHeapStatistics().used_heap_size * heapShare) return;
  garbageBytes = 0;
  requestCollection();
}

/**
 * JavaScript cannot call `napi_adjust_external_memory`, but V8 counts an `ArrayBuffer` in the same way. Its pages never
 * become resident, because it is untouched and above glibc's largest threshold for `mmap`.
 */
function requestCollection(): void {
  try {
    new ArrayBuffer(bufferBytes);
  } catch {
    // Without address space, V8 has already tried a full collection.
  }
}
