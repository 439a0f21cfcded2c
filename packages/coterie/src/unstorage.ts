/**
 * A driver for unstorage.
 *
 * @packageDocumentation
 * @module coterie/unstorage
 */
export { coterieDriver, coterieDriver as default, type CoterieDriverOptions } from './adapters/unstorage-driver.js';
