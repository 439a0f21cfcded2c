import { invalidWrite } from '@coterie/errors';
import { callControl, shown } from '@coterie/kv';
import type { Engine } from '../api/engine.js';
import type { Members } from '../api/members.js';
import { isObject } from '../options/value-checks.js';

/** The calls of {@link Members} over the engine's boundary. The engine checks the names and addresses. */
export function memberCalls(engine: Pick<Engine, 'members' | 'changeMembers'>): Members {
  const named =
    (kind: 'promote' | 'demote' | 'remove'): Members['promote'] =>
    async (name, opts) => {
      await engine.changeMembers({ kind, name }, callControl(opts));
    };
  return {
    list: async (opts) => engine.members(null, callControl(opts)),
    add: async (name, url, opts) => {
      const control = callControl(opts);
      const learner = opts?.learner;
      await engine.changeMembers({ kind: 'add', name, url, ...(learner === undefined ? {} : { learner }) }, control);
    },
    promote: named('promote'),
    demote: named('demote'),
    remove: named('remove'),
    update: async (name, changes, opts) => {
      if (!isObject(changes)) throw invalidWrite('changes', `must be an object such as { url }, not ${shown(changes)}`);
      const other = Object.keys(changes).find((key) => key !== 'url');
      if (other !== undefined) throw invalidWrite(`changes.${other}`, 'cannot be changed: only url can');
      await engine.changeMembers({ kind: 'update', name, url: changes.url }, callControl(opts));
    },
  };
}
