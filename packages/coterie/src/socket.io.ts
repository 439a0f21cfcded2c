/**
 * A Socket.IO adapter. It needs the package `socket.io-adapter`, which `socket.io` installs.
 *
 * @packageDocumentation
 * @module coterie/socket.io
 */
export * from '@coterie/integrations/socket.io';
