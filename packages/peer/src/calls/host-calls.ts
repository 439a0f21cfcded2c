import { invalidWrite } from '@coterie/errors';
import type { Surface } from '@coterie/kv';
import { checkRequest } from '@coterie/kv/commands';
import type { Engine } from '../api/engine.js';
import type { RecipeReport, ReportReceiver } from '../metrics/recipe-report.js';

/** What the host of a shared peer serves on its local socket besides the calls of a client. */
export interface HostEngine extends Pick<Engine, 'ready' | 'metrics' | 'quotas' | 'diagnostics' | 'statuses'> {
  readonly writeQuota: Engine['write'];
  readonly backupChunks: Engine['backup'];
  readonly reportRecipes: ReportReceiver['reportRecipes'];
}

export const hostSurface: Surface<HostEngine> = {
  ready: 'read',
  metrics: 'read',
  quotas: 'read',
  diagnostics: 'read',
  statuses: 'stream',
  writeQuota: 'write',
  backupChunks: 'stream',
  reportRecipes: 'write',
};

export function hostCalls(engine: Engine, onReport: (report: RecipeReport) => void): HostEngine {
  return {
    reportRecipes: async (report) => {
      onReport(report);
      return null;
    },
    metrics: (_, control) => engine.metrics(null, control),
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
