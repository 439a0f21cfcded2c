/**
 * The runtime under the recipes, for the adapters and the command line. It is internal to Coterie's packages.
 *
 * @packageDocumentation
 */
export { callOptions, checkObject, optionsOf } from './kernel/arguments.js';
export { loggerOf } from './kernel/background.js';
export { isOutage, isPassing, revisionIsGone } from './kernel/errors.js';
export { follow } from './kernel/follow.js';
export { reportVisibly } from './kernel/report.js';
export { repeat, retry } from './kernel/retry.js';
export { TaskScope } from './kernel/task-scope.js';
export { clockOf } from './kernel/unfenced.js';
export { sleep, waitLimits, within } from './kernel/waiting.js';
