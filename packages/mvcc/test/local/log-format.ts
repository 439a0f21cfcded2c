// For tests of other packages that write a store's log.
export { encodeLocalEntry } from '../../src/local/local-entry.js';
export { localLogOwner } from '../../src/local/local-identity.js';
