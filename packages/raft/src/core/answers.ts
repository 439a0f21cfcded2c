import type { Index, NodeId } from './messages.js';
import type { CoreState } from './state.js';

/** Acknowledges all entries up to `index`. The response is sent once they are durable. */
export function acknowledge(s: CoreState, to: NodeId, index: Index): void {
  s.sendAfterDurable({
    type: 'appendResponse',
    group: s.config.group,
    from: s.id,
    to,
    term: s.term,
    index,
    reject: false,
  });
}

/**
 * Applies backpressure: a follower withholds its acknowledgement while its state machine lags. The leader's window then
 * fills and it stops sending. Otherwise the leader's whole log would pile up in the follower's memory.
 *
 * Only committed entries count, because they are applied even without the acknowledgement. Counting the others would
 * deadlock entries that need this acknowledgement to commit.
 */
export function acknowledgeOrWithhold(s: CoreState, to: NodeId, index: Index): void {
  if (keepsPace(s)) acknowledge(s, to, index);
  else s.withheld = { to, index: Math.max(index, s.withheld?.index ?? 0) };
}

/** Sends the withheld acknowledgement once the state machine has caught up. */
export function releaseWithheld(s: CoreState): void {
  const { withheld } = s;
  if (withheld === undefined || !keepsPace(s)) return;
  s.withheld = undefined;
  acknowledge(s, withheld.to, withheld.index);
}

function keepsPace({ config, log }: CoreState): boolean {
  return log.unapplied <= (config.maxUnappliedBytes ?? Number.POSITIVE_INFINITY);
}
