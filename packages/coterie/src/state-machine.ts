/**
 * A durable, replicated state machine from three functions. Experimental.
 *
 * @packageDocumentation
 * @module coterie/state-machine
 */
export * from '@coterie/state-machine';
