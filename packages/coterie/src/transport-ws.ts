/**
 * The WebSocket transport, and its message codec for use in custom transports.
 *
 * @packageDocumentation
 * @module coterie/transport-ws
 */
export * from '@coterie/transport-ws';
