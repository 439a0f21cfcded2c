// Decides whether the answers of a batch are those of its calls in order.
import type { CoterieError } from '../../src/index.js';
import { keys, type Answer, type Read, type State, type Write } from './calls.js';

/** A call that was made. */
export interface Made {
  readonly name: string;
  readonly call: Write | Read;
  /** The number of its synchronous run. */
  readonly run: number;
  /** The earlier calls that had ended when it was made. */
  readonly after: ReadonlySet<Made>;
  answer?: Answer;
  error?: CoterieError;
}

const isWrite = (call: Write | Read): call is Write => 'apply' in call;
const isUnknown = ({ call, error }: Made): boolean => isWrite(call) && error?.outcome === 'unknown';
const shown = (state: State): string => keys.map((key) => `${state.get(key)?.value}/${state.get(key)?.hours}`).join();

/** Returns what is wrong. A write with an unknown outcome may have been applied in its place, or not at all. */
export function faultOf(batch: readonly Made[], first: State, last: State): string | undefined {
  /** @param states the state before each call, up to the next one to check */
  const search = (states: readonly State[]): string | undefined => {
    const at = states.length - 1;
    const before = states[at]!;
    const made = batch[at];
    if (made === undefined)
      return shown(before) === shown(last) ? readFault(batch, states) : `left ${shown(last)}, not ${shown(before)}`;
    const skipped = (): string | undefined => search([...states, before]);
    if (!isWrite(made.call)) return skipped();
    const after = new Map(before);
    const expected = made.call.apply(after);
    if (isUnknown(made)) return search([...states, after]) && skipped();
    if (!hasPlace(batch, at)) return skipped();
    const { result } = made.answer!;
    if (result === expected) return search([...states, after]);
    return `call ${at + 1} returned ${String(result)}, not ${String(expected)}`;
  };
  return revisionFault(batch) ?? retryFault(batch) ?? search([first]);
}

/** A write that was given up may still be on its way. An update or expire that writes nothing can then miss it. */
function hasPlace(batch: readonly Made[], at: number): boolean {
  const { call, answer } = batch[at]!;
  if (!isWrite(call) || answer === undefined) return false;
  return call.onlyRead?.(answer.result) !== true || !batch.slice(0, at).some(isUnknown);
}

/** Single writes that are started together keep their order, whatever their keys. */
function revisionFault(batch: readonly Made[]): string | undefined {
  const at = batch.findIndex(({ run, answer }, later) =>
    batch.slice(0, later).some((each) => each.run === run && (each.answer?.revision ?? 0) > (answer?.revision ?? NaN)),
  );
  return at < 0 ? undefined : `call ${at + 1} overtook a write of its run`;
}

/** Nobody else writes the keys. So an update that tries again has read too early, which its retry would hide. */
function retryFault(batch: readonly Made[]): string | undefined {
  const at = batch.findIndex(({ answer }) => (answer?.attempts ?? 1) > 1);
  return at < 0 || batch.slice(0, at).some(isUnknown) ? undefined : `call ${at + 1} lost a race against its own handle`;
}

function readFault(batch: readonly Made[], states: readonly State[]): string | undefined {
  const changes = (at: number, key: string): boolean =>
    hasPlace(batch, at) && (batch[at]!.call as Write).written.includes(key);
  for (const [at, { name, call, run, after, answer }] of batch.entries()) {
    if (isWrite(call) || answer === undefined) continue;
    const earlier = batch.slice(0, at);
    // A write that fails has no revision to read at.
    const waits =
      earlier.every((each) => each.run !== run || each.error === undefined) &&
      earlier.some((each, index) => each.run === run && call.shown.some((key) => changes(index, key)));
    for (const [place, key] of call.shown.entries()) {
      const mustSee = (each: Made, index: number): boolean =>
        (each.run === run || after.has(each)) && changes(index, key);
      const from = earlier.findLastIndex(mustSee);
      // A get that directly follows a write of its key sees no later one.
      const isExact =
        name === 'get' &&
        earlier[from]?.run === run &&
        earlier.every((each) => each.error === undefined && each.answer!.result !== false);
      // A read that waits sees no later write of its run, and so nothing that follows one.
      const next = batch.findIndex((each, index) => index > at && each.run === run && changes(index, key));
      const end = waits && next >= 0 ? next + 1 : undefined;
      const allowed = states.slice(from + 1, isExact ? from + 2 : end).map((s) => s.get(key)?.[call.field]);
      const seen = (answer.result as (number | undefined)[])[place];
      if (!allowed.includes(seen))
        return `call ${at + 1} saw ${seen} for ${key}, not ${[...new Set(allowed)].map(String).join(' or ')}`;
    }
  }
  return undefined;
}
