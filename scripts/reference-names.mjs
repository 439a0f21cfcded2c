// A TypeDoc plugin that keeps internal helpers out of the API reference. Releases have exported them, so they stay
// importable, but no new program should use them.
import { Converter, ReflectionKind } from 'typedoc';

/** The values that are meant for users, in the modules that also export others. @type {Record<string, string[]>} */
const meantForUsers = {
  'coterie/mvcc': [
    ...['openStore', 'restoreStore', 'readBackup', 'createKv', 'connectEngine', 'serveEngine'],
    ...['CoterieError', 'clear', 'cmp', 'op', 'traceWithOpenTelemetry'],
    // The parts of a replica that the manual names.
    ...['MvccStateMachine', 'DuplicateFilter', 'Maintenance', 'Proposer', 'openLevelStore'],
    ...['Wal', 'ThreadWalRunner', 'InlineWalRunner', 'nodeFileSystem'],
  ],
  'coterie/transport-ws': ['Credentials', 'WsTransport', 'decodeMessages', 'encodeMessages'],
};

/**
 * Removes the other values of those modules, and the types that no remaining declaration needs.
 *
 * @param {import('typedoc').Application} app
 * @param {import('typedoc').ProjectReflection} project
 */
function removeInternals(app, project) {
  const modules = project.children ?? [];
  const kept = new Set(
    modules.flatMap(({ name, children = [] }) =>
      children.filter((child) => meantForUsers[name]?.includes(child.name) ?? true),
    ),
  );
  const all = new Map(modules.flatMap(({ children = [] }) => children.map((child) => [Number(child.id), child])));
  app.serializer.project = project;
  // The loop also visits what it adds.
  for (const declaration of kept) {
    for (const [, id] of JSON.stringify(app.serializer.toObject(declaration)).matchAll(/"target":(\d+)/g)) {
      const target = all.get(Number(id));
      if (target?.kindOf(ReflectionKind.SomeType) || (target && declaration.isReference())) kept.add(target);
    }
  }
  for (const declaration of all.values()) if (!kept.has(declaration)) project.removeReflection(declaration);
}

/** @param {import('typedoc').Application} app */
export function load(app) {
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => removeInternals(app, project));
}
