import { hasCode } from '@coterie/errors';
import type { Service } from '@coterie/recipes';
import type { InstanceLedger } from './instance-ledger.js';
import type { RecipeContext } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

/** A service view sees a revision within this time after its process applied it. */
export const lagMs = 50;
/** Counted from when a renewal was sent, a session lives at least for this share of its time to live. */
const certainShare = 0.9;

/** Metadata that identifies a registration. */
export interface Numbered {
  readonly nth: number;
}

/** Picks an instance, and checks that it was registered and eligible at some revision from `since` on. */
export function checkedPick(
  context: RecipeContext,
  ledger: InstanceLedger,
  app: RecipeProcess,
  service: Service<Numbered>,
  since: number,
): void {
  const { staleMs } = service;
  let picked;
  try {
    picked = service.pick();
  } catch (error) {
    if (!hasCode(error, 'ERR_NO_INSTANCE')) throw error;
    context.count('no instance to pick');
    return;
  }
  using pick = picked;
  const { nth } = pick.instance.meta;
  const who = `${app.member.name} picks ${nth} of ${ledger.service}`;
  context.count(pick.panic ? 'instance picked in a panic' : 'instance picked');
  if (ledger.isDrained(nth) && staleMs < certainShare * app.ttlMs)
    context.report(`drained: ${who}, which has left, ${staleMs} ms after it has heard of the cluster`);
  if (since === Infinity) return;
  const { panic } = pick;
  context.whenRecorded(app, (until) => {
    const statuses = new Set(ledger.statusesSince(nth, since));
    if (panic) {
      // An instance that disappeared without deregistering may only seem to be gone.
      const last = ledger.lastStatus(nth, until);
      if (last !== undefined) statuses.add(last);
      if (statuses.has('critical')) return;
    }
    if (statuses.has('passing') || statuses.has('warning')) return;
    context.report(`discovery: ${who}, which since ${since} was ${[...statuses].join(', ') || 'not there'}`);
  });
}
