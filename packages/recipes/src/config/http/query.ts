import { invalid } from '@coterie/errors';
import { targetOf, type ConfigTarget } from '../gray/rules.js';
import { checkName } from '../values.js';

/** What a request asks for. */
export interface ConfigQuery {
  readonly namespace: string;
  readonly stream: boolean;
  readonly target: ConfigTarget;
  /** The version that the caller has; 0 for none. */
  readonly version: number | undefined;
  /** The hash of that release, if the caller sent the `ETag` back. */
  readonly hash: string | undefined;
  readonly waitMs: number;
}

const streamSuffix = '/stream';
const labelPrefix = 'label.';
/** `access_token` is for the authentication hook, because `EventSource` cannot set headers. `_` defeats caches. */
const parameters = ['version', 'wait', 'instanceId', 'access_token', '_'];

/**
 * @param url the request target after the handler's prefix and its slash
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE
 */
export function parseQuery(url: string, ifNoneMatch = ''): ConfigQuery {
  const [path = ''] = url.split('?', 1);
  const stream = path.endsWith(streamSuffix);
  const namespace = decodePath(stream ? path.slice(0, -streamSuffix.length) : path);
  checkName('namespace', namespace);

  const values = new Map<string, string>();
  const labels: [string, string][] = [];
  for (const [name, value] of new URLSearchParams(url.slice(path.length))) {
    if (values.has(name)) throw invalid(name, 'is given twice');
    values.set(name, value);
    if (name.startsWith(labelPrefix)) labels.push([name.slice(labelPrefix.length), value]);
    // Ignoring a misspelled label would silently serve the wrong release.
    else if (!parameters.includes(name))
      throw invalid(name, `is not a parameter: use version, wait, instanceId or ${labelPrefix}NAME`);
  }
  const target = targetOf({ labels: Object.fromEntries(labels), instanceId: values.get('instanceId') });
  // A header, because older servers refuse an unknown parameter.
  const hash = /[\da-f]{64}/.exec(ifNoneMatch)?.[0];
  return {
    namespace,
    stream,
    target,
    hash,
    version: versionOf(values.get('version')),
    waitMs: waitOf(values.get('wait')),
  };
}

function decodePath(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    throw invalid('namespace', 'is not valid percent-encoded UTF-8');
  }
}

function versionOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (!/^\d{1,15}$/.test(text)) throw invalid('version', 'must be a whole number');
  return Number(text);
}

function waitOf(text = '0s'): number {
  const [, count, unit] = /^(\d{1,15})(ms|s|m)$/.exec(text) ?? [];
  if (count === undefined) throw invalid('wait', 'must be a duration with a unit, such as 500ms, 30s or 1m');
  return Number(count) * (unit === 'ms' ? 1 : unit === 's' ? 1_000 : 60_000);
}
