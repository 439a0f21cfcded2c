export { createAdapter, type CoterieAdapterFactory, type CoterieAdapterOptions } from './socket-io/create-adapter.js';
