export { CoterieStore, CoterieStore as default } from './adapters/session-store.js';
export type { CoterieStoreOptions, SessionCallback } from './adapters/session-store.js';
export type { StoredSession } from './adapters/session-record.js';
