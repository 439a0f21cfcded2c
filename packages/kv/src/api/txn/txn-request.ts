import { CoterieError, hasCode, invalid } from '@coterie/errors';
import type { Comparison, Operation, TxnOperation } from '../../command/operation.js';
import { nestingMax } from '../../command/request-codec.js';
import { kindOf } from '../options/arguments.js';
import { isCompare, isOp, type LeafOperation, type OpSpec, type TxnOpSpec, type TxnParts } from './operations.js';
import type { ViewCodec } from '../encoding/view-codec.js';
import { brand } from './transaction.js';

/** How to decode a branch's results: the view of each operation, or the plans of a nested txn. */
export type ResultPlan = LeafPlan | TxnPlan;
export interface LeafPlan {
  readonly view: ViewCodec;
  readonly operation: LeafOperation;
}
export interface TxnPlan {
  readonly success: readonly ResultPlan[];
  readonly failure: readonly ResultPlan[];
}
export interface PlannedTxn {
  readonly operation: TxnOperation;
  readonly plan: TxnPlan;
}

/** Adds the operation's path to an error, such as `success[2].key`. */
function at(place: string, error: unknown): unknown {
  if (!hasCode(error, 'ERR_INVALID_ARGUMENT')) return error;
  return invalid(`${place}.${error.argument}`, error.message.slice(error.argument.length + 1), error.cause);
}

/** The minimum encoded size of an operation or compare. A txn with more than can fit is not expanded. */
const operationBytesMin = 16;

/**
 * Compiles a txn for a view.
 *
 * `checkRequest` applies the exact limits later. The counts here stop a small object from expanding into a huge txn,
 * such as nested txns that each reference the next a hundred times.
 */
export class TxnCompiler {
  readonly #view: ViewCodec;
  readonly #countMax: number;
  #count = 0;

  constructor(view: ViewCodec) {
    this.#view = view;
    this.#countMax = Math.ceil(view.limits.commandBytes / operationBytesMin);
  }

  /** @throws CoterieError ERR_INVALID_ARGUMENT with the operation's path, ERR_TOO_MANY_OPS, ERR_TOO_LARGE */
  compile(parts: TxnParts, place = '', depth = 1): PlannedTxn {
    if (depth > nestingMax) throw tooManyOps(`the txn is nested more than ${nestingMax} deep`, nestingMax);
    const compare = parts.compare.map((each, i) => this.#comparison(each, `${place}compare[${i}]`));
    const success = parts.success.map((each, i) => this.#operation(each, `${place}success[${i}]`, depth));
    const failure = parts.failure.map((each, i) => this.#operation(each, `${place}failure[${i}]`, depth));
    return {
      operation: {
        kind: 'txn',
        compare,
        success: success.map((each) => each.operation),
        failure: failure.map((each) => each.operation),
      },
      plan: { success: success.map((each) => each.plan), failure: failure.map((each) => each.plan) },
    };
  }

  #charge(): void {
    this.#count++;
    if (this.#count > this.#countMax) {
      throw tooManyOps(`the txn has more than ${this.#countMax} operations`, this.#view.limits.txnOps);
    }
  }

  #comparison(each: unknown, place: string): Comparison {
    if (!isCompare(each)) throw invalid(place, `must be made by cmp, not ${kindOf(each)}`);
    this.#charge();
    return this.#bound(each, place).value;
  }

  #operation(each: unknown, place: string, depth: number): { operation: Operation; plan: ResultPlan } {
    if (!isOp(each)) throw invalid(place, `must be made by op, not ${kindOf(each)}`);
    this.#charge();
    if (each[brand] === 'txn') {
      const { parts, check } = each as TxnOpSpec;
      if (check !== undefined) this.#bound(check, place);
      if (parts instanceof CoterieError) throw at(place, parts);
      return this.compile(parts as TxnParts, `${place}.`, depth + 1);
    }
    const { value, view } = this.#bound(each as OpSpec, place);
    return { operation: value, plan: { view, operation: value } };
  }

  #bound<T>(spec: { view?: ViewCodec; compile(view: ViewCodec): T }, place: string): { value: T; view: ViewCodec } {
    const view = spec.view ?? this.#view;
    if (view.store !== this.#view.store) throw invalid(place, 'belongs to a view of another store');
    try {
      return { value: spec.compile(view), view };
    } catch (error) {
      throw at(place, error);
    }
  }
}

function tooManyOps(what: string, limit: number): CoterieError<'ERR_TOO_MANY_OPS'> {
  return new CoterieError('ERR_TOO_MANY_OPS', { message: `${what}; ${limit} are allowed`, limit });
}
