import { limitedJson } from './outcome-record.js';

/** The progress of one attempt. One write is in flight, and the next has only the newest value. */
export class JobProgress {
  /** The newest value, as JSON. */
  text: string | undefined;
  readonly #write: (text: string) => Promise<void>;
  #last: Promise<void> = Promise.resolve();
  #isQueued = false;

  /** @param write must not reject */
  constructor(write: (text: string) => Promise<void>) {
    this.#write = write;
  }

  /** @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE */
  report(value: unknown): Promise<void> {
    this.text = limitedJson(value, 'progress');
    if (this.#isQueued) return this.#last;
    this.#isQueued = true;
    this.#last = this.#last.then(() => {
      this.#isQueued = false;
      return this.#write(this.text!);
    });
    return this.#last;
  }
}
