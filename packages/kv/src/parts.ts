/**
 * What Coterie's other packages share with this one. Not a public API: the main entry is re-exported to users, and this
 * one is not.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { rangeAfter } from '@coterie/kv/parts';
 *
 * console.log(rangeAfter({ prefix: 'logs/' }, 'logs/17'));
 * ```
 */
export { deleteInSlices, keyPages, rangeAfter, unlessTooLarge, type ListKeys } from './api/clear.js';
export { updateSymbol, type Updatable } from './api/update/update-key.js';
