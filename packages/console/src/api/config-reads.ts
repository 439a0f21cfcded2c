import { prefixRange, type KeyRange } from '@coterie/kv/commands';
import { createConfig, type AuditEntry, type ConfigChange, type ConfigNamespace } from '@coterie/recipes';
import type { ConfigInstance as Report, ReleaseInfo } from '@coterie/recipes';
import { configArea, configKeysOf } from '@coterie/recipes/layout';
import type { User } from '../access/user.js';
import { HttpError } from '../http/http-error.js';
import { limits } from '../limits.js';
import type { AuditRow, ConfigInstance, Item, ItemChange, Namespace, ReleaseSummary } from '../protocol.js';
import { binaryOf, parseKey } from './bytes-as-text.js';
import type { Call, Input, ReadRoutes } from './call.js';
import { fieldText, fieldTexts, rangeFrom, recordOf, Scanner } from './listing.js';
import { pageOfNamed } from './named-things.js';

export type Located = Input<{ scope: string; namespace: string }>;
type Names = 'namespaces' | 'namespace' | 'items' | 'export' | 'releases' | 'diff' | 'rollout' | 'followers' | 'audit';

/** A handle without a cipher, so that no view can contain a secret. */
const readerOf = (user: User, scope: string, name: string): ConfigNamespace =>
  createConfig(user.kv(scope)).namespace(name);
const namespaceOf = (input: Located, user: User): ConfigNamespace =>
  readerOf(user, input.text('scope'), input.text('namespace'));
const prefixOf = (input: Located, part: 'instances' | 'audits'): string =>
  binaryOf(input.text('scope') + configKeysOf(input.text('namespace'))[part]);

export const rangeOfNamespace = (scope: string, name: string): KeyRange =>
  prefixRange(binaryOf(scope + configKeysOf(name).prefix));

export const configReads: Pick<ReadRoutes, Names> = {
  namespaces: (input, call) =>
    pageOfNamed(call.user, input, [configArea], async ({ name }) => ({
      name,
      ...(await overviewOf(call, input.text('scope'), name).catch(unreadable)),
    })),

  namespace: async (input, call) => overviewOf(call, input.text('scope'), input.text('namespace')),

  async items(input, { user }) {
    const { version = 0, items = {}, secrets = [] } = (await namespaceOf(input, user).current()) ?? {};
    const [filter, from] = [input.text('filter').toLowerCase(), input.text('from')];
    const values = new Map(Object.entries(items));
    const keys = [...values.keys(), ...secrets]
      .filter((key) => key >= from && key.toLowerCase().includes(filter))
      .sort();
    const rows = keys.slice(0, limits.pageRows).map((key): Item => ({ key, json: jsonOf(values.get(key)) }));
    return { items: rows, next: keys[limits.pageRows], version };
  },

  async export(input, { user }) {
    const { version = 0, items = {}, secrets = [] } = (await namespaceOf(input, user).current()) ?? {};
    return { version, items, secrets };
  },

  async releases(input, { user }) {
    const from = Number(input.text('from')) || Infinity;
    const items: ReleaseSummary[] = [];
    for await (const release of namespaceOf(input, user).history()) {
      if (items.length === limits.pageGroups) return { items, next: String(release.version) };
      if (release.version <= from) items.push(summaryOf(release));
    }
    return { items };
  },

  diff: async (input, { user }) =>
    (await namespaceOf(input, user).diff(input.integer('before'), input.integer('after'))).map(changeOf),

  rollout: async (input, { user }) => new Scanner(user).tally(prefixRange(prefixOf(input, 'instances')), releaseOf),

  async followers(input, { user }) {
    const range = rangeFrom(prefixOf(input, 'instances'), parseKey('from', input.text('from')));
    const wanted = input.text('release');
    return new Scanner(user).page<Report, ConfigInstance>(range, (report) =>
      wanted === '' || releaseOf(report) === wanted ? followerOf(report) : undefined,
    );
  },

  async audit(input, { user }) {
    const prefix = prefixOf(input, 'audits');
    const from = input.text('from');
    const range = from === '' ? prefixRange(prefix) : { start: prefix, end: prefix + binaryOf(from) };
    const { entries, more } = await user.read(range, { reverse: true, limit: limits.pageRows });
    const records = entries.flatMap((each) => recordOf<AuditEntry>(each)?.value ?? []);
    const items = (records as AuditEntry[]).map(auditRowOf);
    return { items, next: more ? entries.at(-1)?.key.slice(prefix.length) : undefined };
  },
};

/** One damaged namespace must not hide the others. Its own view reports the error. A refused request is not damage. */
function unreadable(error: unknown): Namespace {
  if (error instanceof HttpError) throw error;
  return { grays: [], drafts: [], writable: false, setsSecrets: false };
}

async function overviewOf({ user, settings }: Call, scope: string, name: string): Promise<Namespace> {
  const namespace = readerOf(user, scope, name);
  const [current, grays, drafts] = await Promise.all([
    namespace.current(),
    namespace.gray.list(),
    namespace.drafts.list(),
  ]);
  return {
    current: current && summaryOf(current),
    grays,
    drafts: drafts.map((draft) => ({ ...draft, keys: draft.keys.slice(0, 5) })),
    writable: user.may('write', rangeOfNamespace(scope, name)),
    setsSecrets: settings.configOf(name)?.cipher !== undefined,
  };
}

const jsonOf = (value: unknown): string | undefined => (value === undefined ? undefined : JSON.stringify(value));

export function changeOf({ key, type, secret, from, to }: ConfigChange): ItemChange {
  return { key, type, secret, from: jsonOf(from), to: jsonOf(to) };
}

function summaryOf({ version, author, comment, at, baseVersion, restores }: ReleaseInfo): ReleaseSummary {
  return { version, author, comment, at, baseVersion, restores };
}

function auditRowOf(entry: AuditEntry): AuditRow {
  const { sequence, at, actor, action, comment, changed, from, to, gray, draft, rules } = entry;
  const keys = Array.isArray(entry.keys) ? entry.keys.slice(0, 5) : [];
  return { sequence, at, actor, action, comment, changed, keys, from, to, gray, draft, rules };
}

function releaseOf({ version, gray }: Partial<Report>): string {
  if (version === undefined) return 'no release';
  return `v${fieldText(version)}${gray === undefined ? '' : ` (gray ${fieldText(gray)})`}`;
}

function followerOf(report: Partial<Report>): ConfigInstance {
  const labels = Object.entries(report.labels ?? {}).map(([name, value]) => `${name}=${fieldText(value)}`);
  return {
    ...fieldTexts({ instanceId: report.instanceId, labels: labels.join(', '), reason: report.reason }),
    release: releaseOf(report),
    problem: fieldText(report.problem) || (report.stale === true ? 'It has lost contact with the cluster.' : undefined),
  };
}
