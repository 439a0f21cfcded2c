/** Registered, because hot reload may load another copy of this package. Other libraries use the same class name. */
const brand = Symbol.for('coterie.unrecoverable');

/** Throw it from a job's handler to fail the job without further attempts. */
export class UnrecoverableError extends Error {
  static {
    Object.defineProperty(this.prototype, brand, { value: true });
    Object.defineProperty(this.prototype, 'name', { value: 'UnrecoverableError', configurable: true, writable: true });
  }
}

/** Never throws, whatever the handler threw. */
export function isUnrecoverable(thrown: unknown): boolean {
  try {
    return brand in Object(thrown);
  } catch {
    return false;
  }
}
