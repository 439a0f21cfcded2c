import { invalidWrite } from '@coterie/errors';
import type { CallOptions } from '@coterie/kv';
import { callOptions } from '../../kernel/arguments.js';
import { Deadline } from '../../kernel/call.js';
import type { Context } from '../context.js';
import { NamespaceDraft, type Draft, type PublishOptions } from '../draft.js';
import { configLimits } from '../limits.js';
import { conflict, expectedVersion, type ConfigItems } from '../release.js';
import { commit } from '../storage/commit.js';
import { refOf } from '../storage/records.js';
import { withSnapshot } from '../storage/snapshot.js';
import { checkName, commentOf, sha256, tooLarge } from '../values.js';
import { GrayHandle, grayInfoOf, type Gray, type GrayInfo } from './gray.js';
import { rulesOf, type GrayRule } from './rules.js';

/** Options of `gray.start()`. */
export interface GrayOptions<C = ConfigItems> extends PublishOptions<C> {
  name: string;
  /** Its edits, including deletions, become the overrides of the gray. */
  draft: Draft<C>;
  /** An instance is selected if any rule matches. */
  rules: readonly GrayRule[];
  /** If several grays select an instance, the highest priority wins, then the oldest gray. Default 0. */
  priority?: number | undefined;
}

/** The gray (canary) releases of a namespace. */
export interface Grays<C = ConfigItems> {
  /**
   * Releases a draft to the instances that the rules select.
   *
   * @throws CoterieError ERR_CONFLICT if a gray of this name is running, and as `draft.publish()`
   */
  start(opts: GrayOptions<C>): Promise<Gray<C>>;
  /** The running grays, in order of precedence. */
  list(opts?: CallOptions): Promise<GrayInfo[]>;
  /**
   * A handle on a running gray, whichever process started it. Changes need an `author`, here or in each call.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT if no gray of this name is running
   */
  open(name: string, opts?: CallOptions & { author?: string | undefined }): Promise<Gray<C>>;
}

export function graysOf<C>(context: Context): Grays<C> {
  return {
    start: (opts) => start(context, opts),

    async list(opts) {
      return withSnapshot(context, new Deadline(callOptions(opts), context.clock), ({ head }) =>
        head.grays.map((gray) => grayInfoOf(gray, head)),
      );
    },

    async open(name, opts) {
      checkName('name', name);
      const { author, ...call } = callOptions(opts, ['author']);
      if (author !== undefined) checkName('author', author);
      const { grays } = await withSnapshot(context, new Deadline(call, context.clock), ({ head }) => head);
      const gray = grays.find((each) => each.name === name);
      if (gray === undefined) throw invalidWrite('name', `'${name}' is not a running gray of '${context.name}'`);
      return new GrayHandle(context, gray, author);
    },
  };
}

async function start<C>(context: Context, opts: GrayOptions<C>): Promise<Gray<C>> {
  const checked = callOptions(opts, ['name', 'draft', 'rules', 'priority', 'author', 'comment', 'expect']);
  const { name, draft, priority = 0, author } = checked;
  checkName('name', name);
  checkName('author', author);
  if (!Number.isSafeInteger(priority)) throw invalidWrite('priority', 'must be an integer');
  if (!(draft instanceof NamespaceDraft)) throw invalidWrite('draft', 'must come from draft() or drafts.open()');
  const rules = rulesOf(checked.rules);
  const by = { author, comment: commentOf('comment', checked.comment) };
  const planRelease = draft.planner(context, author, expectedVersion(checked.expect), name);
  const { gray } = await commit(context, new Deadline(checked, context.clock), by, async (snapshot, stamp) => {
    const { head } = snapshot;
    if (head.grays.some((each) => each.name === name))
      throw conflict(`the gray '${name}' is already running`, snapshot);
    if (head.grays.length >= configLimits.grays)
      throw tooLarge(`'${context.name}'`, configLimits.grays, 'running grays');
    const plan = await planRelease(snapshot, stamp);
    const release = refOf(plan.release);
    const id = sha256(JSON.stringify([context.name, name, release.version, release.hash])).slice(0, 16);
    const gray = { name, id, release, base: head.current, rules, priority, author, at: stamp.at };
    // The sort is stable, so the older of two grays with equal priority stays first.
    const grays = [...head.grays, gray].sort((a, b) => b.priority - a.priority);
    return { ...plan, audit: { ...plan.audit, rules }, head: { grays }, gray };
  });
  return new GrayHandle(context, gray, author);
}
