export { KeyvCoterie, KeyvCoterie as default, type KeyvCoterieOptions } from './adapters/keyv-store.js';
