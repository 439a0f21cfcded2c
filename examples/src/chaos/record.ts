import type { Output, Question } from './operation.js';

/**
 * What a member writes down as it happens, a line each. Times are of the clock that all processes of a machine share,
 * in ns since the start of the run.
 */
export type Record =
  | ({
      readonly t: 'call';
      readonly id: number;
      readonly client: number;
      readonly ns: number;
      readonly key: string;
    } & Question)
  | { readonly t: 'return'; readonly id: number; readonly ns: number; readonly output: Output }
  /** It certainly did nothing. */
  | { readonly t: 'refused'; readonly id: number; readonly ns: number; readonly code: string }
  | { readonly t: 'unknown'; readonly id: number; readonly ns: number; readonly code: string }
  /** Somebody holds a lock, or leads: known at this time at the latest. */
  | { readonly t: 'grant'; readonly ns: number; readonly name: string; readonly token: number }
  /** It read `held === true`, after this time. */
  | { readonly t: 'held'; readonly ns: number; readonly name: string; readonly token: number }
  /** A watch shows every change from here on. */
  | { readonly t: 'watch'; readonly from: number }
  | { readonly t: 'seen'; readonly revision: number; readonly events: readonly Change[] }
  | { readonly t: 'lease'; readonly key: string }
  /** The process's subscription has started. `process` is the `publisher` of its messages. */
  | { readonly t: 'subscribed'; readonly ns: number; readonly process: number }
  | { readonly t: 'publish'; readonly ns: number; readonly n: number }
  | {
      readonly t: 'published';
      readonly ns: number;
      readonly n: number;
      readonly outcome: 'accepted' | 'refused' | 'unknown';
    }
  | { readonly t: 'message'; readonly ns: number; readonly publisher: number; readonly n: number }
  | { readonly t: 'gap'; readonly ns: number; readonly resumed: boolean }
  /** What should not be possible, found where it happened. */
  | { readonly t: 'fault'; readonly text: string };

/** A key and its value; null: it was deleted. */
export type Change = readonly [key: string, value: string | null];
