import { isUint8Array } from 'node:util/types';
import type { PlainError } from '@coterie/errors';
import type { SentEntries } from './answer-parts.js';
import type { EnginePort } from './surface.js';

/** Messages from the application's side to the engine's. The caller chooses the ids, and never reuses one. */
export type ToEngine =
  | {
      readonly kind: 'call';
      readonly id: number;
      readonly method: string;
      readonly request: unknown;
      readonly timeoutMs: number | undefined;
      /** A `cancel` may come. */
      readonly cancellable: boolean;
      /** Asks for packed entries, which a member of 0.9.0 sends only on request. */
      readonly packed?: true;
    }
  | { readonly kind: 'notice'; readonly id: 0; readonly method: string; readonly request: unknown }
  | { readonly kind: 'open'; readonly id: number; readonly method: string; readonly request: unknown }
  /** Cancels a call. */
  | { readonly kind: 'cancel'; readonly id: number }
  /** Requests a stream's next items. */
  | { readonly kind: 'pull'; readonly id: number }
  /** Closes a stream. */
  | { readonly kind: 'close'; readonly id: number };

/** The answers. */
export type FromEngine =
  | { readonly kind: 'result'; readonly id: number; readonly value: unknown }
  /** Some entries of a large result. The final result message has the last ones. */
  | { readonly kind: 'part'; readonly id: number; readonly entries: SentEntries }
  /** Answers a pull. Without items, the stream has ended. */
  | { readonly kind: 'items'; readonly id: number; readonly items: readonly unknown[] | undefined }
  /** The error of a call, or of a stream at its next pull. */
  | { readonly kind: 'error'; readonly id: number; readonly error: PlainError };

/** Prepares data for posting to this port. */
export function forPort(port: EnginePort, data: unknown): unknown {
  return port.packs === true ? data : ownBytes(data);
}

/**
 * Returns the same data, with each byte view in a buffer of its own.
 *
 * Structured clone copies the whole buffer behind a view. Ten bytes from Node's pool would cross as 8 KiB, and a value
 * within a received frame as the whole frame.
 */
export function ownBytes(data: unknown): unknown {
  if (typeof data !== 'object' || data === null) return data;
  if (isUint8Array(data)) return data.byteLength === data.buffer.byteLength ? data : new Uint8Array(data);
  if (Array.isArray(data)) return mapped(data);
  let copy: Record<string, unknown> | undefined;
  for (const [name, value] of Object.entries(data)) {
    const own = ownBytes(value);
    if (own === value) continue;
    copy ??= { ...data };
    copy[name] = own;
  }
  return copy ?? data;
}

function mapped(items: readonly unknown[]): readonly unknown[] {
  let copy: unknown[] | undefined;
  for (const [i, item] of items.entries()) {
    const own = ownBytes(item);
    if (own === item) continue;
    copy ??= [...items];
    copy[i] = own;
  }
  return copy ?? items;
}
