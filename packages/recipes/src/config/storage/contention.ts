import type { Deadline } from '../../kernel/call.js';
import { forCalls } from '../../kernel/system-clock.js';
import { sleep } from '../../kernel/waiting.js';
import type { Context } from '../context.js';

/** The longest pause between two attempts of a change. */
const backoffMsMax = 5_000;
/** How long one change can hold up the next, for example with an `authorize` hook that hangs. */
const turnMsMax = 1_000;

/** The end of the last turn, by process and namespace. */
const lastTurns = new WeakMap<object, Map<string, Promise<void>>>();

/**
 * Queues a change that lost behind the other ones of this process, so that they do not compete again.
 *
 * @param over ends the turn
 */
export async function waitForTurn({ sessions, name, clock }: Context, over: AbortSignal): Promise<void> {
  const turns = lastTurns.get(sessions) ?? new Map<string, Promise<void>>();
  const start = turns.get(name) ?? Promise.resolve();
  const end: Promise<void> = start
    .then(() => sleep(turnMsMax, forCalls(clock), over))
    .then(() => {
      if (turns.get(name) === end) turns.delete(name);
    });
  lastTurns.set(sessions, turns.set(name, end));
  await start;
}

/** Pauses for a random part of a window, to get out of step with other processes. */
export async function backOff({ clock, randomBytes }: Context, deadline: Deadline, windowMs: number): Promise<void> {
  const { signal = new AbortController().signal, timeoutMs = Infinity } = deadline.rest();
  const pauseMs = (Math.min(windowMs, backoffMsMax) * randomBytes(1)[0]!) / 256;
  if (pauseMs >= 1) await sleep(Math.min(pauseMs, timeoutMs), forCalls(clock), signal);
}
