import {
  keyAlone,
  type Comparison,
  type Operation,
  type RawEntry,
  type TxnOperation,
  type PutOperation,
} from '@coterie/kv/commands';
import { recordHolds } from '@coterie/mvcc/parts';
import { hasCode } from '@coterie/errors';
import { defaultControl, type Call } from '../call.js';
import { etcdError } from '../wire/status.js';
import type { RangeBody } from './range-query.js';
import type { RangeReader, Reply } from './range-reader.js';
import { leavesOf, operationOf, type Step, type TxnPlan } from './txn-plan.js';

const comparePageEntries = 1_000;

/**
 * Evaluates a transaction at one revision, outside the log.
 *
 * That answers a read-only transaction. It also prepares a write that apply cannot decide alone: the chosen path is
 * checked and completed here, and then proposed behind guards that fail if the path has changed since.
 */
export class TxnPreview {
  /** The responses of the ranges that were read here. */
  readonly bodies = new Map<Step, RangeBody>();
  /** The outcome of each transaction on the chosen path. */
  readonly outcomes = new Map<TxnPlan, boolean>();
  readonly #reader: RangeReader;
  readonly #revision: number;
  readonly #reply: Reply;
  readonly #guards: Comparison[] = [];
  readonly #keptValues = new Map<Step, Uint8Array>();

  constructor(reader: RangeReader, revision: number, reply: Reply) {
    this.#reader = reader;
    this.#revision = revision;
    this.#reply = reply;
  }

  /** @param readOnly whether to read all ranges, or only those of an earlier revision. @throws StatusError */
  async run(plan: TxnPlan, readOnly: boolean): Promise<void> {
    const steps = [...leavesOf([await this.#choose(plan)])];
    // etcd reports the error of any put before that of a range.
    for (const step of steps) if (step.kind === 'put') await this.#checkPut(step);
    for (const step of steps) {
      if (step.kind === 'range' && (readOnly || step.query.revision !== undefined)) await this.#read(step);
    }
  }

  /** The write for the chosen path. Its only result is that of the transaction, unless a guard fails. */
  guarded(plan: TxnPlan): TxnOperation {
    return { kind: 'txn', compare: this.#guards, success: [this.#operation(plan)], failure: [] };
  }

  #operation(step: Step): Operation {
    const value = this.#keptValues.get(step);
    if (step.kind === 'put' && value !== undefined) return { ...step.operation, value };
    if (step.kind !== 'txn') return operationOf(step);
    const branch = this.outcomes.get(step) === true ? step.success : step.failure;
    const success = branch.filter((each) => !this.bodies.has(each)).map((each) => this.#operation(each));
    return { kind: 'txn', compare: [], success, failure: [] };
  }

  /** Returns the plan without the branches that are not taken. */
  async #choose(plan: TxnPlan): Promise<TxnPlan> {
    let failure: Comparison | undefined;
    for (const comparison of plan.compare) failure ??= await this.#counterexample(comparison);
    this.#guards.push(...(failure === undefined ? plan.compare : [failure]));
    this.outcomes.set(plan, failure === undefined);
    const success: Step[] = [];
    for (const step of failure === undefined ? plan.success : plan.failure)
      success.push(step.kind === 'txn' ? await this.#choose(step) : step);
    return { kind: 'txn', compare: [], success, failure: [] };
  }

  /** Returns undefined if the comparison passes. Otherwise returns a guard that passes only while it still fails. */
  async #counterexample(comparison: Comparison): Promise<Comparison | undefined> {
    const { range } = comparison;
    let empty = true;
    for await (const { result } of this.#pages(range, comparison.target !== 'value')) {
      const failing = result.entries.find((entry) => !recordHolds(comparison, entry));
      if (failing !== undefined) return unchanged(failing);
      empty &&= result.entries.length === 0;
    }
    return !empty || recordHolds(comparison, undefined)
      ? undefined
      : { target: 'version', range, sign: '==', operand: 0 };
  }

  async #checkPut(step: Extract<Step, { kind: 'put' }>): Promise<void> {
    const { key, lease } = step.operation;
    if (step.keepsValue || lease === 'keep') {
      const range = keyAlone(key);
      const entry = (await this.#pages(range, false).next()).value?.result.entries[0];
      if (entry === undefined) throw etcdError('keyNotFound');
      this.#guards.push(step.keepsValue ? unchanged(entry) : { target: 'version', range, sign: '>', operand: 0 });
      if (step.keepsValue) {
        this.#reply.call.memory.hold(entry.value.length);
        this.#keptValues.set(step, entry.value);
      }
    }
    await checkLease(step.operation, this.#reply.call);
  }

  async #read(step: Extract<Step, { kind: 'range' }>): Promise<void> {
    const { revision = this.#revision } = step.query;
    if (revision > this.#revision) throw etcdError('futureRevision');
    try {
      const { result } = await this.#reader.read({ ...step.query, revision }, 'serializable', this.#reply);
      this.bodies.set(step, result.body);
    } catch (error) {
      // Only the compaction of the preview's own revision is a reason to start again.
      throw step.query.revision !== undefined && hasCode(error, 'ERR_COMPACTED') ? etcdError('compacted') : error;
    }
  }

  #pages(range: Comparison['range'], keysOnly: boolean): ReturnType<RangeReader['pages']> {
    const at = { revision: this.#revision, consistency: 'serializable' } as const;
    return this.#reader.pages({ range, ...at, limit: comparePageEntries, reverse: false, keysOnly }, this.#reply);
  }
}

/** @throws StatusError if a put names a lease that does not exist */
export async function checkLease({ lease }: PutOperation, { engine }: Call): Promise<void> {
  if (typeof lease === 'number' && (await engine.lease({ id: lease }, defaultControl)).result === undefined)
    throw etcdError('leaseNotFound');
}

function unchanged({ key, modRevision }: RawEntry): Comparison {
  return { target: 'modRevision', range: keyAlone(key), sign: '==', operand: modRevision };
}
