import type { Logger } from '@coterie/kv';
import type { PeerOptions } from './peer-options.js';

/** What has been warned of in this process without a logger. */
const warned = new Set<string>();

/** What an option that is set does not do, by its name. */
function ignoredOptions({ autopilot, cluster, listen, transport }: PeerOptions): Readonly<Record<string, string>> {
  const alone = 'has no effect with cluster.solo: a solo peer does not use the network';
  return {
    ...(autopilot === undefined ? {} : { autopilot: 'has no effect in this version' }),
    ...(cluster.solo === true && listen !== undefined ? { listen: alone } : {}),
    ...(cluster.solo === true && transport !== undefined ? { transport: alone } : {}),
  };
}

/** Warns of options that are taken and do nothing, or less than somebody may count on. */
export function warnOfIgnoredOptions(options: PeerOptions, logger: Logger): void {
  if (options.cluster.lenient === true)
    logger.warn({ option: 'cluster.lenient' }, 'unauthenticated peers are accepted until cluster.lenient is removed');
  for (const [option, why] of Object.entries(ignoredOptions(options)))
    warnOfIgnored(option, `openPeer: the option ${option} ${why}`, options.logger && logger);
}

/**
 * Without a logger it is a warning of the process, once: a peer that is not asked to log says nothing of its work, but
 * this is a mistake in the program, and Node has a place for those that can be silenced (`--no-warnings`).
 */
export function warnOfIgnored(option: string, text: string, logger: Logger | undefined): void {
  if (logger !== undefined) {
    logger.warn({ option }, text);
  } else if (!warned.has(text)) {
    warned.add(text);
    process.emitWarning(text, 'CoterieWarning');
  }
}
