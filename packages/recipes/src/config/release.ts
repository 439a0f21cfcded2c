import { CoterieError, invalidWrite } from '@coterie/errors';
import { diffOf, noContent, plainEntriesOf, secretKeysOf, type ConfigChange, type Content } from './content.js';
import type { Context } from './context.js';
import { schemaError, validate } from './schema.js';
import { encodeRelease, type ReleaseInfo, type StoredRelease } from './storage/records.js';
import type { Snapshot } from './storage/snapshot.js';
import { deepFreeze } from './values.js';

/** The type of the items of a namespace without a schema. */
export type ConfigItems = Record<string, unknown>;

/** An immutable, complete version of a namespace. */
export interface Release<C = ConfigItems> extends ReleaseInfo {
  /**
   * Deeply frozen. Secrets are non-enumerable properties, so `JSON.stringify`, spreading and logging omit them. They
   * are absent if this process cannot decrypt them.
   */
  readonly items: Readonly<C>;
  /** The keys that are secrets, sorted. */
  readonly secrets: readonly string[];
}

const keysInMessage = 10;

function releaseOf<C>({ info, content }: StoredRelease, entries: Iterable<[string, unknown]>): Release<C> {
  const items = {};
  for (const [key, value] of entries)
    Object.defineProperty(items, key, { value: deepFreeze(value), enumerable: content.get(key)?.secret === undefined });
  const secrets = Object.freeze(secretKeysOf(content));
  return Object.freeze({ ...info, items: Object.freeze(items) as C, secrets });
}

/** A release as it was published, for editors and operators. */
export async function publishedRelease<C>({ secrets }: Context, stored: StoredRelease): Promise<Release<C>> {
  return releaseOf(stored, [...plainEntriesOf(stored.content), ...(await secrets.openAll(stored.content, 'omit'))]);
}

/**
 * A release for a client: its items are the output of the schema.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT if it fails the schema, or if the cipher cannot decrypt a secret
 */
export async function acceptedRelease<C>(context: Context, stored: StoredRelease): Promise<Release<C>> {
  const { name, schema, secrets } = context;
  const clear = await secrets.openAll(stored.content, 'throw');
  if (schema === undefined) return releaseOf(stored, [...plainEntriesOf(stored.content), ...clear]);
  const { value, issues } = await validate(schema, stored.content, clear);
  if (value === undefined) throw schemaError(`release ${stored.info.version} of '${name}'`, issues);
  return releaseOf(stored, Object.entries(value));
}

/**
 * Builds the next release of a namespace: validated, and encrypted with the key of the last rotation.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE
 */
export async function nextRelease(
  { name, schema, secrets }: Context,
  { head }: Snapshot,
  fields: Omit<ReleaseInfo, 'version' | 'hash'>,
  items: Content,
): Promise<StoredRelease> {
  const content = head.keyId !== undefined && secrets.enabled ? await secrets.reseal(items, head.keyId) : items;
  const base = head.current && { baseVersion: head.current.version };
  const release = encodeRelease({ version: head.latest + 1, ...base, ...fields }, content);
  if (schema === undefined) return release;
  const clear = await secrets.openAll(content, 'throw');
  const unreadable = secretKeysOf(content).filter((key) => !clear.has(key));
  // A publisher without keys carries secrets over unchanged, and cannot judge them.
  const issues = (await validate(schema, content, clear)).issues.filter(({ path }) => !unreadable.includes(path[0]!));
  if (issues.length > 0) throw schemaError(`the new release of '${name}'`, issues);
  return release;
}

/** The main release that a change expects. The hash tells releases apart whose version was used again. */
export interface Expected {
  readonly version: number;
  readonly hash?: string | undefined;
}

/** The release that an `expect` option names. @throws CoterieError ERR_INVALID_ARGUMENT */
export function expectedVersion(expect: Expected | number | undefined): Expected | undefined {
  if (expect === undefined) return undefined;
  const expected = typeof expect === 'object' ? expect : { version: expect };
  if (Number.isSafeInteger(expected?.version) && expected.version >= 0) return expected;
  throw invalidWrite('expect', 'must be a release or a version; 0 means that there is no release yet');
}

/** The error for a change that is based on outdated state. Repeating the same call cannot succeed. */
export function conflict(problem: string, { head }: Snapshot, diff: readonly ConfigChange[] = []): CoterieError {
  const shown = diff.slice(0, keysInMessage).map(({ key, type }) => `'${key}' ${type}`);
  if (diff.length > shown.length) shown.push(`and ${diff.length - shown.length} more`);
  const message = shown.length === 0 ? problem : `${problem}: ${shown.join(', ')}`;
  const currentVersion = head.current?.version ?? 0;
  return new CoterieError('ERR_CONFLICT', { message, diff, currentVersion, outcome: 'not-applied', retryable: false });
}

/**
 * @param known the content of `expected`, if the caller has it
 * @throws CoterieError ERR_CONFLICT with the difference, unless `expected` is the main release
 */
export async function checkCurrent(
  { name }: Context,
  snapshot: Snapshot,
  { version: expected, hash: expectedHash }: Expected,
  known?: StoredRelease,
): Promise<void> {
  const { version = 0, hash } = snapshot.head.current ?? {};
  if (version === expected && (expectedHash ?? known?.info.hash ?? hash) === hash) return;
  const before = expected === 0 ? noContent : (known ?? (await snapshot.intactRelease(expected)))?.content;
  const current = await snapshot.intactRelease(version);
  const problem =
    version === expected
      ? `release ${version} of '${name}' was replaced, after a removal or a restore from backup`
      : `'${name}' is at release ${version}${current ? ` by '${current.info.author}'` : ''}, not ${expected}`;
  throw conflict(problem, snapshot, before && diffOf(before, current?.content ?? noContent));
}
