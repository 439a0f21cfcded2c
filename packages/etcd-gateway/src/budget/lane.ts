/** Limits the bytes that engine calls in progress may return. Further calls wait in order. One call always runs. */
export class Lane {
  readonly #bytesMax: number;
  readonly #waiting: { readonly bytes: number; readonly start: () => void }[] = [];
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  async run<T>(bytes: number, work: () => Promise<T>): Promise<T> {
    if (this.#waiting.length > 0 || !this.#enter(bytes))
      await new Promise<void>((start) => this.#waiting.push({ bytes, start }));
    try {
      return await work();
    } finally {
      this.#bytes -= bytes;
      while (this.#waiting[0] !== undefined && this.#enter(this.#waiting[0].bytes)) this.#waiting.shift()!.start();
    }
  }

  #enter(bytes: number): boolean {
    if (this.#bytes > 0 && this.#bytes + bytes > this.#bytesMax) return false;
    this.#bytes += bytes;
    return true;
  }
}
