export { createAdapter, type CoterieAdapterFactory, type CoterieAdapterOptions } from './socket-io/create-adapter.js';
export { createChannelAdapter } from './socket-io/create-channel-adapter.js';
