/**
 * Conformance suites for custom transports, logs, state machines and snapshot stores.
 *
 * @packageDocumentation
 * @module coterie/raft/testing
 */
export * from '@coterie/raft/testing';
