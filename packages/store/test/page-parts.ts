// For the tests of the lease table, which check what its pages cost in the store.
export { blockKeys } from '../src/memory/stored-keys.js';
export { wholePage } from '../src/pages/paged-bytes.js';
export { hasPages, StoredPages } from '../src/pages/stored-pages.js';
