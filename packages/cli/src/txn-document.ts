import { CoterieError, invalid } from '@coterie/errors';
import { cmp, isPlainObject, op, type AnyOp, type Compare, type CompareSign, type Range } from '@coterie/kv';
import { nestingMax, replicatedLimits } from '@coterie/kv/commands';
import type { KeySelection } from './key-selection.js';
import { utf8Of } from './text-encoding.js';

/** The argument of `kv.txn()`. */
export interface TxnLists {
  readonly compare: readonly Compare[];
  readonly success: readonly AnyOp[];
  readonly failure: readonly AnyOp[];
}

/** A delete operation of a document, and the way to it from the outermost transaction. */
export interface TxnDelete {
  readonly keys: KeySelection;
  readonly path: readonly { readonly branch: string; readonly index: number }[];
}

type Fields = Readonly<Record<string, unknown>>;

/** The position of an operation, and the list that collects the document's deletes. */
interface Context {
  readonly path: TxnDelete['path'];
  readonly deletes: TxnDelete[];
}

const listFields = ['compare', 'success', 'failure'];

/** @throws CoterieError ERR_INVALID_ARGUMENT with the path of the field; ERR_TOO_MANY_OPS */
export function readTxn(text: string): { readonly spec: TxnLists; readonly deletes: readonly TxnDelete[] } {
  let document: unknown;
  try {
    document = JSON.parse(text);
  } catch (error) {
    throw invalid('the document', `is not valid JSON: ${(error as Error).message}`, error);
  }
  const deletes: TxnDelete[] = [];
  return { spec: txnOf(document, '', { path: [], deletes }), deletes };
}

/** Enforces only the outer bounds. The exact limits depend on the transaction's shape, and `kv.txn()` checks them. */
function txnOf(value: unknown, at: string, { path, deletes }: Context): TxnLists {
  const { txnDepth, txnOps } = replicatedLimits;
  if (path.length >= nestingMax) {
    const limits = `the limit is ${txnDepth} levels, or ${nestingMax} including those that only wrap another txn`;
    throw tooManyOps(`the document is nested too deeply: ${limits}`, nestingMax);
  }
  const fields = fieldsOf(value, at, listFields);
  const list = <T>(name: string, read: (each: unknown, at: string, context: Context) => T): readonly T[] => {
    const items = fields[name] ?? [];
    if (!Array.isArray(items)) throw invalid(`${at}${name}`, 'must be an array');
    if (items.length > txnOps)
      throw tooManyOps(`${at}${name} has ${items.length} items: the limit is ${txnOps}`, txnOps);
    return items.map((each, index) =>
      read(each, `${at}${name}[${index}].`, { path: [...path, { branch: name, index }], deletes }),
    );
  };
  return { compare: list('compare', compareOf), success: list('success', opOf), failure: list('failure', opOf) };
}

const tooManyOps = (message: string, limit: number): Error => new CoterieError('ERR_TOO_MANY_OPS', { message, limit });

const keyFields = ['key', 'keyBase64'];
const rangeFields = ['prefix', 'prefixBase64', 'all'];
const numbers = ['version', 'modRevision', 'createRevision', 'lease'] as const;

function compareOf(value: unknown, at: string): Compare {
  const fields = fieldsOf(value, at, [...keyFields, ...rangeFields, 'sign', 'value', 'valueBase64', ...numbers]);
  const what = selectionOf(fields, at);
  const sign = (fields['sign'] ?? '==') as CompareSign;
  const compared = ['value', 'valueBase64', ...numbers].filter((name) => fields[name] !== undefined);
  const [name] = compared;
  if (compared.length !== 1) throw invalid(placeOf(at), `needs exactly one of value, ${numbers.join(', ')}`);
  const number = numbers.find((each) => each === name);
  // The comparison itself rejects a value that is not a number.
  const made =
    number === undefined
      ? cmp.value(what, sign, bytesOf(fields, 'value', at))
      : cmp[number](what, sign, fields[number] as number);
  return made as Compare;
}

interface OperationSpec {
  /** The fields that the operation accepts. */
  readonly takes: readonly string[];
  readonly make: (fields: Fields, at: string, context: Context) => AnyOp;
}

const operations: Readonly<Record<string, OperationSpec>> = {
  put: {
    takes: [...keyFields, 'value', 'valueBase64', 'ttlMs', 'lease', 'prev'],
    make: (fields, at) =>
      op.put(bytesOf(fields, 'key', at), bytesOf(fields, 'value', at), only(fields, ['ttlMs', 'lease', 'prev'])),
  },
  get: { takes: keyFields, make: (fields, at) => op.get(bytesOf(fields, 'key', at)) },
  range: {
    takes: [...rangeFields, 'limit', 'reverse', 'keysOnly', 'countOnly'],
    make: (fields, at) =>
      op.range(
        selectionOf(fields, at) as Range<Uint8Array>,
        only(fields, ['limit', 'reverse', 'keysOnly', 'countOnly']),
      ),
  },
  delete: {
    takes: [...keyFields, ...rangeFields, 'prev'],
    make: (fields, at, { path, deletes }) => {
      const keys = selectionOf(fields, at);
      deletes.push({ keys, path });
      return op.delete(keys, only(fields, ['prev']));
    },
  },
  add: {
    takes: [...keyFields, 'by', 'min', 'max', 'ttlMs'],
    make: (fields, at) =>
      op.add(bytesOf(fields, 'key', at), (fields['by'] ?? 1) as number, only(fields, ['min', 'max', 'ttlMs'])),
  },
  txn: {
    takes: listFields,
    make: ({ compare, success, failure }, at, context) => op.txn(txnOf({ compare, success, failure }, at, context)),
  },
};

function opOf(value: unknown, at: string, context: Context): AnyOp {
  const name = isPlainObject(value) ? value['op'] : undefined;
  const operation = typeof name === 'string' && Object.hasOwn(operations, name) ? operations[name] : undefined;
  if (operation === undefined) throw invalid(`${at}op`, `must be one of ${Object.keys(operations).join(', ')}`);
  return operation.make(fieldsOf(value, at, ['op', ...operation.takes]), at, context);
}

function selectionOf(fields: Fields, at: string): KeySelection {
  const given = [...keyFields, ...rangeFields].filter((name) => fields[name] !== undefined);
  if (given.length !== 1) throw invalid(placeOf(at), 'needs exactly one of key, prefix and all');
  if (fields['all'] !== undefined) return { all: fields['all'] as true };
  return given[0]!.startsWith('key') ? bytesOf(fields, 'key', at) : { prefix: bytesOf(fields, 'prefix', at) };
}

/** Reads the field `name` as text, or `nameBase64` as binary data. */
function bytesOf(fields: Fields, name: string, at: string): Uint8Array {
  const text = fields[name];
  const base64 = fields[`${name}Base64`];
  if ((text === undefined) === (base64 === undefined))
    throw invalid(`${at}${name}`, `or ${name}Base64 is required, but not both`);
  if (text !== undefined) {
    if (typeof text !== 'string') throw invalid(`${at}${name}`, 'must be a string');
    return utf8Of(`${at}${name}`, text);
  }
  if (typeof base64 !== 'string' || !/^[A-Za-z0-9+/]*={0,2}$/.test(base64) || base64.length % 4 !== 0)
    throw invalid(`${at}${name}Base64`, 'must be base64');
  return Buffer.from(base64, 'base64');
}

/** The operation validates its own options. */
const only = (fields: Fields, names: readonly string[]): object =>
  Object.fromEntries(names.map((name) => [name, fields[name]]));

function fieldsOf(value: unknown, at: string, known: readonly string[]): Fields {
  if (!isPlainObject(value)) throw invalid(placeOf(at), 'must be an object');
  for (const [name, field] of Object.entries(value)) {
    if (!known.includes(name)) throw invalid(`${at}${name}`, `is not a known field: use ${known.join(', ')}`);
    // Formatting a deeply nested value for a later error message would overflow the stack.
    if (typeof field === 'object' && field !== null && !listFields.includes(name))
      throw invalid(`${at}${name}`, 'must not be an object or an array');
  }
  return value;
}

const placeOf = (at: string): string => (at === '' ? 'the document' : at.slice(0, -1));
