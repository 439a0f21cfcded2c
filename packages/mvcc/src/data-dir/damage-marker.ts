/** Why a store must be rebuilt. */
export interface Condemned {
  readonly reason: string;
  /** The index of its last checkpoint, or 0 if unknown. A log that ends before it is damaged too. */
  readonly checkpoint: number;
  /**
   * Whether valid checksums prove nothing: a majority has another state, or the store is a received snapshot that the
   * log was not prepared for.
   */
  readonly differs: boolean;
}

export function encodeCondemned({ reason, checkpoint, differs }: Condemned): Uint8Array {
  return Buffer.from(JSON.stringify([reason, checkpoint, differs]), 'utf8');
}

/** An unreadable marker still marks the store as damaged. */
export function decodeCondemned(bytes: Uint8Array): Condemned {
  try {
    const [reason, checkpoint, differs] = JSON.parse(Buffer.from(bytes).toString('utf8')) as unknown[];
    if (typeof reason === 'string' && Number.isSafeInteger(checkpoint)) {
      return { reason, checkpoint: checkpoint as number, differs: differs !== false };
    }
  } catch {
    // Not a JSON array.
  }
  return { reason: 'not known, the note of it is damaged', checkpoint: 0, differs: true };
}
