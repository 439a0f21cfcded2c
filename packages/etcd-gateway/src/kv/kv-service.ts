import { onlyKey, replicatedLimits, type BinaryKey, type KeyRange } from '@coterie/kv/commands';
import type { Operation, WriteRequest, WriteResult } from '@coterie/kv/commands';
import { deleteInSlices, type ListKeys } from '@coterie/kv/parts';
import type { Position, Positioned } from '@coterie/peer/gateway';
import { pause, systemRandom } from '@coterie/system';
import { hasCode } from '@coterie/errors';
import { defaultControl, type Call } from '../call.js';
import type { EtcdLimits } from '../options.js';
import { headerOf, numberOf } from '../wire/messages.js';
import type { DeleteRangeRequest, Int64, PutRequest, RangeRequest, TxnRequest } from '../wire/messages.js';
import { etcdError, gatewayError } from '../wire/status.js';
import { queryOf } from './range-query.js';
import { despiteCompaction, RangeReader } from './range-reader.js';
import { checkWrite, deleteOperation, leavesOf, needsPreview, planOf, putStep, txnOperation } from './txn-plan.js';
import { responseBytesOf, resultBytesOf, type TxnPlan } from './txn-plan.js';
import { checkLease, TxnPreview } from './txn-preview.js';
import { deleteResponse, putResponse, returnedBytesOf, txnResponse, type TxnResult } from './txn-response.js';

type Done<Kind> = Exclude<Extract<WriteResult, { kind: Kind }>, { ok: false }>;

/** How often a previewed write is proposed while other writes keep changing its keys. */
const previewsMax = 100;

const largeDeleteRemedy =
  "delete more than 10,000 keys or 64 MiB with 'coterie del', or enable the gateway's option splitDeletes " +
  '(coterie serve --split-deletes), which does not apply with prev_kv or in a transaction';

/** Adds the remedy to the error of a request that deletes. */
function withRemedy(error: unknown): unknown {
  if (!hasCode(error, 'ERR_TOO_LARGE')) return error;
  const remedy = error.limit === replicatedLimits.resultBytes ? 'return less, or omit prev_kv' : largeDeleteRemedy;
  return gatewayError('InvalidArgument', `${error.message}; ${remedy}`);
}

/** The KV service. */
export class KvService {
  readonly #reader: RangeReader;
  readonly #splitDeletes: boolean;

  constructor(limits: EtcdLimits, splitDeletes: boolean) {
    this.#splitDeletes = splitDeletes;
    this.#reader = new RangeReader(limits);
  }

  async range(request: RangeRequest, call: Call): Promise<object> {
    const query = queryOf(request);
    call.account().rights?.check([{ role: 'read', range: query.range }]);
    const consistency = request.serializable ? 'serializable' : 'linearizable';
    const read = (): ReturnType<RangeReader['read']> =>
      this.#reader.read(query, consistency, this.#reader.newReply(call));
    const latest = query.revision === undefined;
    const { result, position } = await (latest ? despiteCompaction(read) : read());
    // Clients watch from the header's revision, so it must not be later than what was read.
    return { header: headerOf(position, latest ? result.revision : position.revision), ...result.body };
  }

  async put(request: PutRequest, call: Call): Promise<object> {
    const step = putStep(request);
    checkWrite(step.operation);
    if (!needsPreview(step)) {
      const { result, position } = await propose(step.operation, call);
      return putResponse(headerOf(position, result.revision), result as Done<'put'>);
    }
    await call.user().authorize(step.operation);
    // Outside a transaction, etcd reports a missing lease before a missing key.
    await checkLease(step.operation, call);
    const plan: TxnPlan = { kind: 'txn', compare: [], success: [step], failure: [] };
    const { result, position } = await this.#previewAndWrite(plan, call);
    return putResponse(headerOf(position, result.revision), result.txn.results[0] as Done<'put'>);
  }

  async deleteRange(request: DeleteRangeRequest, call: Call): Promise<object> {
    const operation = deleteOperation(request);
    checkWrite(operation);
    try {
      const { position, result } = await propose(operation, call);
      return deleteResponse(headerOf(position, result.revision), result as Done<'delete'>);
    } catch (error) {
      if (!hasCode(error, 'ERR_TOO_LARGE') || !this.#splitDeletes || operation.prev) throw withRemedy(error);
      return this.#deleteInSlices(operation.range, call);
    }
  }

  async #deleteInSlices(whole: KeyRange, call: Call): Promise<object> {
    const user = call.user();
    let position!: Position;
    const list: ListKeys<BinaryKey> = async (after, read) => {
      const range = after === undefined ? whole : { ...whole, start: `${after}\0` };
      const shape = { consistency: 'linearizable', reverse: false, countOnly: false } as const;
      const page = await call.engine.range({ range, ...shape, ...read }, user.control);
      position = page.position;
      return page.result;
    };
    const done = await deleteInSlices(list, async (start, last) => {
      const { result } = await user.write({ kind: 'delete', range: { start, end: `${last}\0` }, prev: false });
      return result as Done<'delete'>;
    });
    return deleteResponse(headerOf(position, done.revision), done);
  }

  async txn(request: TxnRequest, call: Call): Promise<object> {
    const plan = planOf(request);
    return this.#txn(request, plan, call).catch((error: unknown) => {
      const deletesRange = [...leavesOf([plan])].some(
        (step) => step.kind === 'delete' && onlyKey(step.operation.range) === undefined,
      );
      throw deletesRange ? withRemedy(error) : error;
    });
  }

  async #txn(request: TxnRequest, plan: TxnPlan, call: Call): Promise<object> {
    const operation = txnOperation(plan);
    checkWrite(operation);
    const steps = [...leavesOf([plan])];
    const readOnly = steps.every((step) => step.kind === 'range');
    if (!readOnly && !steps.some(needsPreview)) {
      const { result, position } = await propose(operation, call, plan);
      return txnResponse(call, headerOf(position, result.revision), plan, result as Done<'txn'>);
    }
    await call.user().authorize(operation);
    if (readOnly) {
      // Unlike in etcd, a transaction of compares alone is linearizable.
      const ops = [...request.success, ...request.failure];
      const serializable = ops.length > 0 && ops.every((op) => op.request_range?.serializable === true);
      const { result: preview, position } = await this.#preview(plan, true, serializable, call);
      return txnResponse(call, headerOf(position), plan, undefined, preview);
    }
    const { result, position } = await this.#previewAndWrite(plan, call);
    return txnResponse(call, headerOf(position, result.revision), plan, result.txn, result.preview);
  }

  async compact(request: { readonly revision: Int64; readonly physical: boolean }, call: Call): Promise<object> {
    const write = { kind: 'compact', revision: numberOf(request.revision), physical: request.physical } as const;
    if (write.revision > 0) {
      const { result, position } = await call.user().write(write);
      return { header: headerOf(position, result.revision) };
    }
    await call.user().authorize(write);
    // etcd accepts revision 0 until the first compaction.
    const position = await call.engine.position({ consistency: 'linearizable' }, defaultControl);
    if (write.revision < 0 || position.compactRevision > 0) throw etcdError('compacted');
    return { header: headerOf(position) };
  }

  #preview(plan: TxnPlan, readOnly: boolean, serializable: boolean, call: Call): Promise<Positioned<TxnPreview>> {
    return despiteCompaction(async () => {
      const consistency = serializable ? 'serializable' : 'linearizable';
      const position = await call.engine.position({ consistency }, defaultControl);
      const preview = new TxnPreview(this.#reader, position.revision, this.#reader.newReply(call));
      await preview.run(plan, readOnly);
      return { result: preview, position };
    });
  }

  async #previewAndWrite(
    plan: TxnPlan,
    call: Call,
  ): Promise<Positioned<{ readonly revision: number; readonly txn: TxnResult; readonly preview: TxnPreview }>> {
    for (let attempt = 0; attempt < previewsMax; attempt++) {
      const { result: preview } = await this.#preview(plan, false, false, call);
      const { result, position } = await propose(preview.guarded(plan), call, plan);
      const { succeeded, results, revision } = result as Done<'txn'>;
      if (succeeded) return { result: { revision, txn: results[0] as TxnResult, preview }, position };
      // Random pauses separate writers that would otherwise collide again.
      await pause(systemRandom.nextInt(attempt + 1));
    }
    throw gatewayError('Aborted', `other writes changed the request's keys ${previewsMax} times; nothing was written`);
  }
}

/** Waits for memory for the response first, so that a write which was applied is not refused afterwards. */
function propose(operation: Operation & WriteRequest, call: Call, plan?: TxnPlan): Promise<Positioned<WriteResult>> {
  // Base64 and the names of JSON fields add up to a half.
  const bytes = resultBytesOf(operation) * 1.5;
  if (bytes === 0) return call.user().write(operation);
  const responseBytes = Math.min(bytes, plan === undefined ? bytes : responseBytesOf(plan) * 1.5);
  return call.memory.write(bytes, responseBytes, async (time) => {
    const user = call.user();
    const written = await user.write(operation, { ...user.control, ...time });
    call.memory.add(returnedBytesOf(written.result as Done<'put' | 'delete' | 'txn'>) * 1.5);
    return written;
  });
}
