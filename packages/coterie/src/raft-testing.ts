/**
 * Conformance suites for custom transports, logs, state machines and snapshot stores.
 *
 * @packageDocumentation
 */
export * from '@coterie/raft/testing';
