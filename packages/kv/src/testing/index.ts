/**
 * A minimal reference model of the store.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { createKv } from '@coterie/kv';
 * import { ModelEngine } from '@coterie/kv/testing';
 *
 * const kv = createKv(new ModelEngine());
 * await kv.put('a', '1');
 * ```
 */
export { ModelEngine, type ModelEngineOptions } from '../testing/model-engine.js';
export { NaiveModel } from '../testing/naive-model.js';
