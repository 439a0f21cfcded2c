import { invalidWrite } from '@coterie/errors';
import type { CallOptions } from '@coterie/kv';
import { callOptions } from '../kernel/arguments.js';
import { Deadline } from '../kernel/call.js';
import type { Context } from './context.js';
import { NamespaceDraft, originOf, type Draft } from './draft.js';
import type { ConfigItems } from './release.js';
import { commit, type Plan } from './storage/commit.js';
import { withSnapshot } from './storage/snapshot.js';
import { checkName } from './values.js';

/** A saved draft in a list. */
export interface DraftInfo {
  readonly name: string;
  readonly baseVersion: number;
  /** Who last edited it. */
  readonly editor: string;
  /** When it was last saved, in ms since the epoch. */
  readonly at: number;
  /** The keys that it sets or deletes. */
  readonly keys: readonly string[];
}

/** The drafts that `draft.save()` stored in a namespace. */
export interface SavedDrafts<C = ConfigItems> {
  list(opts?: CallOptions): Promise<DraftInfo[]>;
  /** `author` is who makes further edits. @throws CoterieError ERR_INVALID_ARGUMENT if there is no such draft */
  open(name: string, opts?: CallOptions & { author?: string | undefined }): Promise<Draft<C>>;
  /** Deletes a saved draft. @returns whether it existed */
  discard(name: string, opts: CallOptions & { author: string }): Promise<boolean>;
}

export function savedDraftsOf<C>(context: Context): SavedDrafts<C> {
  const { kv, keys, clock } = context;
  return {
    async list(opts) {
      return withSnapshot(context, new Deadline(callOptions(opts), clock), (snapshot) => snapshot.drafts());
    },

    async open(name, opts) {
      checkName('name', name);
      const { author, ...call } = callOptions(opts, ['author']);
      if (author !== undefined) checkName('author', author);
      return withSnapshot(context, new Deadline(call, clock), async (snapshot) => {
        const saved = await snapshot.draft(name);
        if (saved === undefined) throw invalidWrite('name', `'${name}' is not a saved draft of '${context.name}'`);
        return new NamespaceDraft<C>(context, await originOf(snapshot, saved), author);
      });
    },

    async discard(name, opts) {
      checkName('name', name);
      const { author, ...call } = callOptions(opts, ['author']);
      checkName('author', author);
      const key = keys.draft(name);
      const plan: Plan = { audit: { action: 'draft.discard', draft: name }, ops: [kv.op.delete(key)] };
      const done = await commit(context, new Deadline(call, clock), { author, comment: '' }, async (snapshot) =>
        (await kv.get(key, snapshot.readOptions())) === undefined ? undefined : plan,
      );
      return done !== undefined;
    },
  };
}
