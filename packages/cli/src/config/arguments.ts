import { invalid } from '@coterie/errors';
import { createConfig, type ConfigFormat, type ConfigNamespace, type ConfigTarget } from '@coterie/recipes';
import { basename } from 'node:path';
import type { Call } from '../command.js';
import type { Options } from '../options.js';
import { numberOption } from '../quantities.js';

const formats: ReadonlyMap<string, ConfigFormat> = new Map([
  ['json', 'json'],
  ['yaml', 'yaml'],
  ['yml', 'yaml'],
  ['env', 'env'],
  ['properties', 'properties'],
]);

/** Connects, and opens the namespace that the first operand names. */
export async function namespaceOf({ operands: [name = ''], connect }: Call): Promise<ConfigNamespace> {
  return createConfig((await connect()).client).namespace(name);
}

/** The format that `--format` names. @throws CoterieError ERR_INVALID_ARGUMENT */
export function formatNamed(name: string): ConfigFormat {
  const format = formats.get(name.toLowerCase().replace(/^\./, ''));
  if (format === undefined) throw invalid('--format', 'must be json, yaml, env or properties');
  return format;
}

/** The format of a file such as `pay.yaml` or `.env.production`. @throws CoterieError ERR_INVALID_ARGUMENT */
export function formatOfFile(path: string): ConfigFormat {
  const [, ...extensions] = basename(path).toLowerCase().split('.');
  const format = formats.get(extensions.findLast((extension) => formats.has(extension)) ?? '');
  if (format === undefined) throw invalid('--format', `is required for '${path}': json, yaml, env or properties`);
  return format;
}

/** The labels of `--labels zone=eu,app=pay`. @throws CoterieError ERR_INVALID_ARGUMENT */
export function labelsOf({ labels }: Options): Record<string, string> | undefined {
  if (labels === undefined) return undefined;
  const pairs = new Map<string, string>();
  for (const pair of labels.split(',')) {
    const [, name, value] = /^([^=]+)=(.*)$/.exec(pair.trim()) ?? [];
    if (name === undefined || value === undefined) throw invalid('--labels', 'must look like zone=eu,app=pay');
    if (pairs.has(name.trim())) throw invalid('--labels', `has the label '${name}' twice`);
    pairs.set(name.trim(), value.trim());
  }
  return Object.fromEntries(pairs);
}

/** The instance that `--instance` and `--labels` describe, if either is given. */
export function targetOf(options: Options): ConfigTarget | undefined {
  const target = { instanceId: options.instance, labels: labelsOf(options) };
  return target.instanceId === undefined && target.labels === undefined ? undefined : target;
}

/** The options of a change. */
export interface Change {
  readonly author: string;
  readonly comment: string | undefined;
  readonly expect: number | undefined;
}

/** @throws CoterieError ERR_INVALID_ARGUMENT without `--author`, except for a dry run */
export function changeOf(options: Options): Change {
  const { author = '', comment } = options;
  if (author === '' && options['dry-run'] !== true) throw invalid('--author', 'is required for the audit log');
  return { author, comment, expect: numberOption(options, 'expect') };
}
