import type { CoterieError } from '@coterie/errors';
import { lacksDescriptor, pause } from '@coterie/system';
import { noSpaceError } from '@coterie/wal';

/** Runs an operation, and may repeat it after a failure. */
export type Retry = <T>(act: () => Promise<T>) => Promise<T>;

/** The attempts without a tick, and the delay between two: one minute in total. */
const triesMax = 600;
const restMs = 100;

/**
 * Repeats operations that found no file descriptor, for as long as the store is in service. The application shares the
 * limit, and frees descriptors when its load passes. A start or an offline tool has no ticks, and gives up.
 */
export class DescriptorWait {
  readonly #waiting = new Map<unknown, CoterieError>();
  #ticks = 0;
  #closed = false;

  /** Set while an operation waits. */
  get reason(): CoterieError | undefined {
    return this.#waiting.values().next().value;
  }

  tick(): void {
    this.#ticks++;
  }

  /** Each waiting operation gets one more attempt. */
  close(): void {
    this.#closed = true;
  }

  readonly retry: Retry = async (act) => {
    for (let tries = 1, ticks = this.#ticks; ; tries++) {
      try {
        return await act().finally(() => this.#waiting.delete(act));
      } catch (error) {
        if (ticks !== this.#ticks) [tries, ticks] = [1, this.#ticks];
        if (!lacksDescriptor(error) || this.#closed || tries >= triesMax) throw error;
        this.#waiting.set(act, noSpaceError('the store is waiting for a file descriptor', error, 'file-descriptors'));
        await pause(restMs);
      }
    }
  };
}
