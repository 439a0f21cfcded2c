/**
 * The WebSocket transport, and its message codec for use in custom transports.
 *
 * @packageDocumentation
 */
export * from '@coterie/transport-ws';
