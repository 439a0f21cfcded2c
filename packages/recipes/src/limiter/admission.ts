/** The most keys of one queue that use the cluster at the same time. */
const activeKeysMax = 512;

/**
 * Queues the keys of a flood in this process. If all were sent at once, the last would time out behind the others,
 * which looks like an outage.
 */
export class Admission {
  #active = 0;
  #arriving: (() => void)[] = [];
  /** In reverse order, because `shift` copies a long array. */
  #next: (() => void)[] = [];

  /** @returns a promise if the caller has to wait for its turn */
  enter(): Promise<void> | undefined {
    return this.#active++ < activeKeysMax ? undefined : new Promise((resolve) => this.#arriving.push(resolve));
  }

  leave(): void {
    this.#active--;
    if (this.#next.length === 0) [this.#next, this.#arriving] = [this.#arriving.reverse(), this.#next];
    this.#next.pop()?.();
  }
}
