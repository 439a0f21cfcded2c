// A TypeDoc plugin that keeps internal helpers out of the API reference. Releases have exported them, so they stay
// importable, but no new program should use them. It also lists the most used names first.
import { Converter, ReflectionGroup, ReflectionKind } from 'typedoc';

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

/** The groups that lead the module `coterie`, in reading order. Other names follow by kind. */
const leadingGroups = {
  'A first program': [
    ...['openSharedPeer', 'openPeer', 'connect', 'closeOnSignals', 'createLocks', 'createCron', 'createQueue'],
    ...['Kv', 'SharedPeer', 'PeerOptions', 'Entry', 'CoterieError'],
  ],
  'More recipes': [
    ...['createElections', 'createSingletons', 'createBarriers', 'createRegistry', 'createConfig'],
    ...['createCounters', 'createIds', 'createCache', 'createRateLimiter', 'createTopics'],
  ],
  'Monitoring and recovery': [
    ...['createHttpHandler', 'toPrometheusText', 'registerPromClient', 'registerOpenTelemetry', 'createMetricProducer'],
    ...['traceWithOpenTelemetry', 'restoreBackup', 'inspectDataDir', 'recoverCluster'],
  ],
};

/**
 * `@group` tags would also regroup the other modules that export these names.
 *
 * @param {import('typedoc').ProjectReflection} project
 */
function groupByUse(project) {
  const main = project.children?.find(({ name }) => name === 'coterie');
  if (main?.groups === undefined) throw new Error('The API reference has no module coterie to group');
  const leading = Object.entries(leadingGroups).map(([title, names]) => {
    const group = new ReflectionGroup(title, main);
    group.children = names.map((name) => {
      const found = main.children?.find((child) => child.name === name);
      if (found === undefined) throw new Error(`leadingGroups lists ${name}, which coterie does not export`);
      return found;
    });
    return group;
  });
  const moved = new Set(leading.flatMap(({ children }) => children));
  for (const group of main.groups) group.children = group.children.filter((child) => !moved.has(child));
  main.groups = [...leading, ...main.groups.filter(({ children }) => children.length > 0)];
}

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
  app.converter.on(Converter.EVENT_END, ({ project }) => groupByUse(project));
}
