import { emitsWarnings, type Logger } from '@coterie/kv';
import type { PeerOptions } from './peer-options.js';

/** The process warnings that were already emitted. */
const warned = new Set<string>();

/** Warns of options that have no effect, or that weaken authentication. */
export function warnOfIgnoredOptions(options: PeerOptions, logger: Logger): void {
  if (options.cluster.lenient === true) {
    const fields = { warning: 'FAULT', option: 'cluster.lenient', remedy: 'Remove it once all members are secured' };
    logger.warn(fields, 'unauthenticated peers are accepted until cluster.lenient is removed');
  }
  if (options.cluster.solo !== true) return;
  for (const option of ['autopilot', 'listen', 'transport'] as const) {
    const text = `openPeer: the option ${option} has no effect with cluster.solo: a solo peer does not use the network`;
    if (options[option] !== undefined && options[option] !== false) warnOfIgnored(option, text, logger);
  }
}

/** Without a logger, this warns once per process, however many peers have the option. */
function warnOfIgnored(option: string, text: string, logger: Logger): void {
  if (!emitsWarnings(logger)) {
    logger.warn({ option }, text);
  } else if (!warned.has(text)) {
    warned.add(text);
    process.emitWarning(text, 'CoterieWarning', 'COTERIE_IGNORED_OPTION');
  }
}
