export { CoterieStore, CoterieStore as default } from './adapters/session-store.js';
export type { CoterieStoreOptions, SessionCallback, StoredSession } from './adapters/session-store.js';
