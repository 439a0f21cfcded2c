/**
 * One operation on one key: a JSON line of the history that `--out` writes, in call order.
 *
 * - Keys start absent, and the last lines read every key after all faults have ended.
 * - Unanswered reads and definitely refused writes are omitted, because they have no effect.
 * - Each `register/…` key is used for 3 s, which keeps the linearizability search short.
 * - `fenced/<lock>/…` keys are written under that lock or election, with the value `<token>.<n>`. In `modRevision`
 *   order, tokens never decrease across all keys of one lock. A third of these writes bypass the lock handle, so only
 *   the store can refuse them.
 */
export type Operation = {
  /** From 1,000,000,000 for remote clients. Each runs one operation at a time, and none after an unknown outcome. */
  readonly client: number;
  /** From the run's start, on the machine's monotonic clock, so it is comparable across clients. */
  readonly call_ns: number;
  /** Null, like `output`, if the outcome is unknown: it may take effect at any time after the call, or never. */
  readonly return_ns: number | null;
  readonly key: string;
  readonly output: Output | null;
} & Question;

export type Question =
  | { readonly op: 'get' | 'delete'; readonly input: Readonly<Record<string, never>> }
  /** Values of a key are unique. */
  | { readonly op: 'put'; readonly input: { readonly value: string } }
  /** Writes `value` if the key equals `expected` (null: absent), and otherwise reads it. */
  | { readonly op: 'txn-cas'; readonly input: { readonly expected: string | null; readonly value: string } };

/** The key as the operation leaves it. */
export interface Output {
  /** Null if the key is absent. */
  readonly value: string | null;
  /** The revision of its last change, or 0 if it is absent. After a delete, the store's revision. */
  readonly modRevision: number;
  /** False only for a failed `txn-cas`. `value` is then the value that it found. */
  readonly ok: boolean;
}
