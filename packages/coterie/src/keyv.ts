/**
 * A storage adapter for Keyv and cache-manager.
 *
 * @packageDocumentation
 * @module coterie/keyv
 */
export { KeyvCoterie, KeyvCoterie as default, type KeyvCoterieOptions } from './adapters/keyv-store.js';
