/**
 * The Raft core, its driver and their ports: the types that a custom transport, log or state machine implements.
 *
 * @packageDocumentation
 * @module coterie/raft
 */
export * from '@coterie/raft';
