import { escaped, unescaped } from '../../kernel/names.js';

/** The prefix of all configuration. It is outside `~recipes/`, which every user of a lock may write. */
export const configArea = '~config/';
/** Instances report here, so following a namespace needs no write access to configuration. */
const instanceArea = '~config-instances/';

/** The keys of one namespace. Plural names are prefixes. */
export interface Keys {
  readonly prefix: string;
  readonly head: string;
  readonly releases: string;
  readonly audits: string;
  readonly drafts: string;
  readonly instances: string;
  release(version: number): string;
  audit(sequence: number): string;
  draft(name: string): string;
}

/** Pads a number so that keys sort in numeric order. */
const padded = (number: number): string => String(number).padStart(12, '0');

/** The keys of the namespace `name`. */
export function keysOf(name: string): Keys {
  const prefix = `${configArea}${escaped(name)}/`;
  const [releases, audits, drafts] = [`${prefix}release/`, `${prefix}audit/`, `${prefix}draft/`];
  return {
    prefix,
    head: `${prefix}head`,
    releases,
    audits,
    drafts,
    instances: `${instanceArea}${escaped(name)}/`,
    release: (version) => releases + padded(version),
    audit: (sequence) => audits + padded(sequence),
    draft: (draft) => drafts + escaped(draft),
  };
}

/** The namespace that a key under `configArea` belongs to, if it follows the layout. */
export function namespaceOf(key: string): string | undefined {
  const segment = /^([^/]+)\//.exec(key.slice(configArea.length))?.[1];
  const name = segment === undefined ? undefined : unescaped(segment);
  return name !== undefined && escaped(name) === segment ? name : undefined;
}
