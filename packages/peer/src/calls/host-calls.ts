import { invalidWrite } from '@coterie/errors';
import type { Surface } from '@coterie/kv';
import { checkRequest } from '@coterie/kv/commands';
import type { Engine } from '../api/engine.js';
import { describe, type Readings } from '../metrics/catalog.js';

/** What the host of a shared peer serves on its local socket besides the calls of a client, from release 0.5.0 on. */
export interface HostEngine extends Pick<
  Required<Engine>,
  'ready' | 'metrics' | 'quotas' | 'diagnostics' | 'statuses'
> {
  readonly writeQuota: Engine['write'];
  readonly backupChunks: Engine['backup'];
}

export const hostSurface: Surface<HostEngine> = {
  ...{ ready: 'read', metrics: 'read', quotas: 'read', diagnostics: 'read' },
  ...{ statuses: 'stream', writeQuota: 'write', backupChunks: 'stream' },
};

/** Reads the metrics of the hosting process's recipes. */
export type RecipeReader = () => Promise<Readings | undefined>;

export function hostCalls(engine: Required<Engine>, recipes: RecipeReader): HostEngine {
  return {
    // Workers may share a port, so each must report the same series.
    metrics: async (_, control) => {
      const [own, readings = {}] = await Promise.all([engine.metrics(null, control), recipes()]);
      return { ...own, metrics: describe(readings, own.metrics) };
    },
    ready: (_, control) => engine.ready(null, control),
    quotas: (_, control) => engine.quotas(null, control),
    diagnostics: (_, control) => engine.diagnostics(null, control),
    statuses: () => engine.statuses(null),
    backupChunks: (request) => engine.backup(request),
    writeQuota: async (request, control) => {
      if (request.kind !== 'setQuota' && request.kind !== 'removeQuota') throw invalidWrite('request', 'is no quota');
      checkRequest(request);
      return engine.write(request, control);
    },
  };
}
