/**
 * A Socket.IO adapter. It needs the package `socket.io-adapter`, which `socket.io` installs.
 *
 * @packageDocumentation
 * @module coterie/socket.io
 */
export { createAdapter, type CoterieAdapterFactory, type CoterieAdapterOptions } from './socket-io/create-adapter.js';
