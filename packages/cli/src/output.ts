import type { Entry, KeyEntry } from '@coterie/kv';
import { isUtf8 } from 'node:buffer';

/** A column of text output. Bytes are printed unchanged. */
export type Column = string | number | Uint8Array;

/** Standard output, as text or as JSON lines. */
export class Output {
  readonly json: boolean;
  readonly #closed = new AbortController();

  constructor(json: boolean) {
    this.json = json;
    process.stdout.on('error', () => this.#closed.abort());
  }

  /** Aborts when standard output can no longer be written. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** Prints the columns separated by tabs, or the value as JSON. */
  async line(columns: readonly Column[], value: unknown): Promise<void> {
    await this.write(this.json ? jsonLine(value) : textLine(columns));
  }

  /** Resolves when the data is written, which provides backpressure. */
  async write(bytes: Uint8Array | string): Promise<void> {
    if (this.closed.aborted || bytes.length === 0) return;
    await new Promise<void>((resolve) => void process.stdout.write(bytes, () => resolve()));
  }
}

export function textLine(columns: readonly Column[]): Uint8Array {
  const bytes = columns.flatMap((column, at) => [
    Buffer.from(at === 0 ? '' : '\t'),
    typeof column === 'object' ? column : Buffer.from(String(column)),
  ]);
  return Buffer.concat([...bytes, Buffer.from('\n')]);
}

/** A key and, if the entry has one, its value. */
export function entryLine(entry: KeyEntry<Uint8Array> | Entry<Uint8Array, Uint8Array>): Uint8Array {
  return textLine('value' in entry && entry.value !== undefined ? [entry.key, entry.value] : [entry.key]);
}

export const jsonLine = (value: unknown): string => `${JSON.stringify(printable(value) ?? null)}\n`;

/** Decodes bytes as UTF-8. If they are not valid UTF-8, a field `x` becomes `xBase64`. */
function printable(value: unknown): unknown {
  if (Array.isArray(value)) return value.map((each) => printable(each) ?? null);
  if (typeof value !== 'object' || value === null) return value;
  const fields = Object.entries(value).map(([name, field]: [string, unknown]) => {
    if (!(field instanceof Uint8Array)) return [name, printable(field)];
    const bytes = Buffer.from(field.buffer, field.byteOffset, field.byteLength);
    return isUtf8(bytes) ? [name, bytes.toString()] : [`${name}Base64`, bytes.toString('base64')];
  });
  return Object.fromEntries(fields) as unknown;
}
