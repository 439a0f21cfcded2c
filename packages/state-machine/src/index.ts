/**
 * A durable, replicated state machine from three functions. Experimental: see `docs/guides/state-machine.md`.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { openStateMachine } from '@coterie/state-machine';
 *
 * let sum = 0;
 * export const openCounter = (dataDir: string) =>
 *   openStateMachine({
 *     name: 'a',
 *     dataDir,
 *     listen: { port: 7001 },
 *     cluster: { id: 'counter', peers: { a: 'ws://127.0.0.1:7001' } },
 *     apply: (command) => (sum += Number(command.toString())),
 *     snapshot: () => String(sum),
 *     restore: (snapshot) => (sum = Number(snapshot.toString())),
 *   });
 * ```
 */
export type { ReplicatedStateMachine, StateMachineLimits, StateMachineOptions, StateMachineStatus } from './api.js';
export { openStateMachine } from './open-state-machine.js';
