import { invalid, invalidWrite } from '@coterie/errors';
import { callControl, shown, type CallControl, type CallOptions } from '@coterie/kv';
import type { MemberChange, MemberInfo, Members } from './members.js';

/** The calls on the cluster itself, which a peer's engine and a remote client both offer. */
export interface ManagementEngine {
  members(request: null, control: CallControl): Promise<readonly MemberInfo[]>;
  /** Resolves once the serving member has applied the change. */
  changeMembers(change: MemberChange, control: CallControl): Promise<null>;
  /** Resolves once another member leads. */
  transferLeadership(request: { readonly to?: string }, control: CallControl): Promise<null>;
}

/**
 * The request for the options of `transferLeadership`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function transferRequest(opts?: CallOptions & { to?: string | undefined }): { readonly to?: string } {
  const to: unknown = opts?.to;
  if (to !== undefined && typeof to !== 'string') throw invalid('to', 'must be the name of a member');
  return to === undefined ? {} : { to };
}

/** The calls of {@link Members} over the engine's boundary. The engine checks the names and addresses. */
export function memberCalls(engine: Pick<ManagementEngine, 'members' | 'changeMembers'>): Members {
  const named =
    (kind: 'promote' | 'demote' | 'remove'): Members['promote'] =>
    async (name, opts) => {
      await engine.changeMembers({ kind, name }, callControl(opts));
    };
  return {
    list: async (opts) => engine.members(null, callControl(opts)),
    add: async (name, url, opts) => {
      // Only this call has the option, and `callControl` refuses it.
      const { learner, ...common } = opts ?? {};
      const control = callControl(typeof opts === 'object' && opts !== null && 'learner' in opts ? common : opts);
      await engine.changeMembers({ kind: 'add', name, url, ...(learner === undefined ? {} : { learner }) }, control);
    },
    promote: named('promote'),
    demote: named('demote'),
    remove: named('remove'),
    update: async (name, changes, opts) => {
      if (typeof changes !== 'object' || changes === null || Array.isArray(changes))
        throw invalidWrite('changes', `must be an object such as { url }, not ${shown(changes)}`);
      const other = Object.keys(changes).find((key) => key !== 'url');
      if (other !== undefined) throw invalidWrite(`changes.${other}`, 'cannot be changed: only url can');
      await engine.changeMembers({ kind: 'update', name, url: changes.url }, callControl(opts));
    },
  };
}
