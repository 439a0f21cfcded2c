import { CoterieError, hasCode, invalid } from '@coterie/errors';
import type { Comparison, TxnOperation } from '../../command/operation.js';
import { nestingMax } from '../../command/request-codec.js';
import { kindOf } from '../options/arguments.js';
import { isCompare, isOp } from './operations.js';
import type { LeafOperation, OpSpec, Spec, TxnOpSpec, TxnParts } from './operations.js';
import type { ViewCodec } from '../encoding/view-codec.js';
import { brand } from './transaction.js';

/** How to decode a branch's results: the view of each operation, or the plans of a nested txn. */
export type ResultPlan = LeafPlan | TxnPlan;
export interface LeafPlan {
  readonly view: ViewCodec;
  readonly operation: LeafOperation;
}
export interface TxnPlan {
  readonly operation: TxnOperation;
  readonly success: readonly ResultPlan[];
  readonly failure: readonly ResultPlan[];
}

/** The list that holds an operation or compare. Its path is built only if there is an error. */
type List = 'compare' | 'success' | 'failure';
const pathOf = (path: string, list: List, index: number): string => `${path}${list}[${index}]`;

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
  compile(parts: TxnParts, path = '', depth = 1): TxnPlan {
    if (depth > nestingMax) throw tooManyOps(`the txn is nested more than ${nestingMax} deep`, nestingMax);
    const compare = parts.compare.map((each, i) => this.#comparison(each, path, i));
    const success = parts.success.map((each, i) => this.#operation(each, path, 'success', i, depth));
    const failure = parts.failure.map((each, i) => this.#operation(each, path, 'failure', i, depth));
    return {
      operation: { kind: 'txn', compare, success: success.map(operationOf), failure: failure.map(operationOf) },
      success,
      failure,
    };
  }

  #charge(): void {
    this.#count++;
    if (this.#count > this.#countMax) {
      throw tooManyOps(`the txn has more than ${this.#countMax} operations`, this.#view.limits.txnOps);
    }
  }

  #comparison(each: unknown, path: string, index: number): Comparison {
    if (!isCompare(each)) throw invalid(pathOf(path, 'compare', index), `must be made by cmp, not ${kindOf(each)}`);
    this.#charge();
    return this.#compiled(each, path, 'compare', index);
  }

  #operation(each: unknown, path: string, list: List, index: number, depth: number): ResultPlan {
    if (!isOp(each)) throw invalid(pathOf(path, list, index), `must be made by op, not ${kindOf(each)}`);
    this.#charge();
    if (each[brand] !== 'txn') {
      const spec = each as OpSpec;
      return { view: spec.view ?? this.#view, operation: this.#compiled(spec, path, list, index) };
    }
    const { parts, check } = each as TxnOpSpec;
    if (check !== undefined) this.#compiled(check, path, list, index);
    if (parts instanceof CoterieError) throw at(pathOf(path, list, index), parts);
    return this.compile(parts as TxnParts, `${pathOf(path, list, index)}.`, depth + 1);
  }

  #compiled<T>(spec: Pick<Spec<T>, 'view' | 'compile'>, path: string, list: List, index: number): T {
    const view = spec.view ?? this.#view;
    if (view.store !== this.#view.store) throw invalid(pathOf(path, list, index), 'belongs to a view of another store');
    try {
      return spec.compile(view);
    } catch (error) {
      throw at(pathOf(path, list, index), error);
    }
  }
}

const operationOf = ({ operation }: ResultPlan): ResultPlan['operation'] => operation;

function tooManyOps(what: string, limit: number): CoterieError<'ERR_TOO_MANY_OPS'> {
  return new CoterieError('ERR_TOO_MANY_OPS', { message: `${what}; ${limit} are allowed`, limit });
}
