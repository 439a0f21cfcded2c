/**
 * In-memory ordered stores with fault injection.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import type { ModelOrderedStores } from '@coterie/store/testing';
 *
 * export const isEmpty = (stores: ModelOrderedStores) => Object.keys(stores).length === 0;
 * ```
 */
export type { OrderedOperation, OrderedSaboteur } from '../ordered/model-faults.js';
export { ModelOrderedStores, type Complete } from '../ordered/model-ordered-store.js';
