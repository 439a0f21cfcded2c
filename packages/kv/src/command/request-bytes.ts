import type { Operation, WriteRequest } from './operation.js';

/** The approximate size of an operation without its keys and values. */
const operationBytes = 64;

/** The approximate memory use of a request. */
export function requestBytes(request: WriteRequest | Operation): number {
  if (request.kind === 'put') return operationBytes + request.key.length + request.value.length;
  if (request.kind !== 'txn') return operationBytes;
  let bytes = operationBytes;
  for (const { operand } of request.compare) bytes += typeof operand === 'number' ? 8 : operand.length;
  for (const branch of [request.success, request.failure]) for (const each of branch) bytes += requestBytes(each);
  return bytes;
}
