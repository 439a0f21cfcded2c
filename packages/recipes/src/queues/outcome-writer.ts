import { describeThrown } from '@coterie/errors';
import type { AnyOp } from '@coterie/kv';
import { warn } from '../kernel/report.js';
import type { QueuePlace } from './job-record.js';
import { limitedJson, putOutcome, recordIsRefused, type OutcomeTexts } from './outcome-record.js';

/** The record in the commit that ends a job. If refused, it is first shortened, and then left out. */
export class OutcomeWriter {
  readonly #place: QueuePlace;
  readonly #id: string;
  readonly #ttlMs: number;
  #texts: OutcomeTexts | undefined;
  #refusal: string | undefined;

  constructor(place: QueuePlace, id: string, ttlMs: number, texts: OutcomeTexts, result?: unknown) {
    this.#place = place;
    this.#id = id;
    this.#ttlMs = ttlMs;
    this.#texts = texts;
    try {
      if (result !== undefined) this.#texts = { ...texts, result: limitedJson(result, 'result') };
    } catch (error) {
      this.#dropResult(error);
      this.#refusal = describeThrown(error);
    }
  }

  /** Whether it is the record of a failure without its error and progress. */
  get isShortFailure(): boolean {
    return this.#texts?.failed !== undefined && this.#texts.error === undefined;
  }

  get operations(): AnyOp[] {
    return this.#texts === undefined ? [] : [putOutcome(this.#place, this.#id, this.#texts, this.#ttlMs)];
  }

  /** @returns whether the commit that failed with this error is now smaller */
  shrinkAfter(error: unknown): boolean {
    if (this.#texts === undefined || !recordIsRefused(error)) return false;
    const { attempt, failed, result } = this.#texts;
    if (result !== undefined) this.#dropResult(error);
    else this.#texts = failed === undefined || this.isShortFailure ? undefined : { attempt, failed };
    this.#refusal = describeThrown(error);
    return true;
  }

  /** Warns only now, because a refusal may have been caused by another part of the commit. */
  committed(): void {
    if (this.#refusal === undefined || this.isShortFailure) return;
    const { logger, name: queue } = this.#place;
    const remedy = 'Return a small JSON value, and leave space in the store for it';
    const lost = this.#texts === undefined ? 'a record for get and result' : 'its result';
    warn(logger, { queue, id: this.#id, error: this.#refusal, remedy }, `a job has ended without ${lost}`);
  }

  #dropResult(error: unknown): void {
    // Short, so that the record fits in the space that its job frees.
    const { code = 'ERR_INVALID_ARGUMENT' } = Object(error) as { code?: string };
    this.#texts = { ...this.#texts!, result: undefined, error: `the result was refused: ${code}` };
  }
}
