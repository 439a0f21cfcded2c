// A TypeDoc plugin that lists the most used names first in the API reference.
import { Converter, ReflectionGroup } from 'typedoc';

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

/** @param {import('typedoc').Application} app */
export function load(app) {
  app.converter.on(Converter.EVENT_END, ({ project }) => groupByUse(project));
}
