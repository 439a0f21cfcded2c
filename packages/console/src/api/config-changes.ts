import { invalid } from '@coterie/errors';
import { isPlainObject } from '@coterie/kv';
import { createConfig, type ConfigItems, type ConfigNamespace, type Draft } from '@coterie/recipes';
import type { Gray, GrayRule } from '@coterie/recipes';
import { exactNumber, jsonTypeOf, type NamespaceDraft } from '@coterie/recipes/layout';
import { HttpError } from '../http/http-error.js';
import { parseJson } from '../http/request-body.js';
import { limits } from '../limits.js';
import type { Actions, DraftInput, Edit } from '../protocol.js';
import { Input, type ActionRoutes, type Call, type ReadRoutes } from './call.js';
import { changeOf, rangeOfNamespace, type Located } from './config-reads.js';
import { fieldText } from './listing.js';

type PageDraft = Draft & Pick<NamespaceDraft<ConfigItems>, 'checkEdits'>;
type Names =
  'publish' | 'save-draft' | 'discard-draft' | 'rollback' | `${'start' | 'widen' | 'promote' | 'abandon'}-gray`;

const editsPerStep = 1_000;

/** A handle with the application's schema, cipher and policy. */
function handleOf(input: Located, { user, settings }: Call): ConfigNamespace {
  const name = input.text('namespace');
  return createConfig(user.kv(input.text('scope'))).namespace(name, settings.configOf(name));
}

/** The handle for a change. The role is checked first, because the schema's verdict can depend on decrypted secrets. */
function namespaceOf(input: Located, call: Call): ConfigNamespace {
  const namespace = handleOf(input, call);
  call.user.rights?.check([{ role: 'write', range: rangeOfNamespace(input.text('scope'), input.text('namespace')) }]);
  return namespace;
}

const authorship = (input: Input<{ comment: string }>, { user }: Call) => ({
  author: user.name,
  comment: input.text('comment'),
});

export const draftReads: Pick<ReadRoutes, 'preview'> = {
  async preview(input, call) {
    const namespace = handleOf(input, call);
    const draft = await draftOf(namespace, input, call);
    const { baseVersion } = draft;
    const expect = input.has('saved') ? ((await namespace.current())?.version ?? 0) : baseVersion;
    const warnings = draft.warnings().map(({ message }) => message);
    if (expect !== baseVersion) {
      // Publishing would fail, so the reviewer learns of the conflict now.
      await draft.checkEdits(baseVersion);
      warnings.push(`the draft is based on v${baseVersion}; its edits will be applied on top of v${expect}`);
    }
    const changes = draft.diff();
    const retyped = changes.filter(({ type, from, to }) => type === 'changed' && jsonTypeOf(from) !== jsonTypeOf(to));
    for (const { key, from, to } of input.has('file') ? retyped.slice(0, limits.pageRows) : [])
      warnings.push(`'${key}' changes from ${jsonTypeOf(from)} to ${jsonTypeOf(to)}`);
    return { expect, changes: changes.map(changeOf), warnings };
  },
};

export const configActions: Pick<ActionRoutes, Names> = {
  async publish(input, call) {
    const draft = await draftOf(namespaceOf(input, call), input, call);
    await draft.publish({ ...authorship(input, call), expect: input.integer('expect') });
  },

  async 'save-draft'(input, call) {
    const draft = await draftOf(namespaceOf(input, call), input, call);
    await draft.save({ name: input.text('name'), author: call.user.name });
  },

  'discard-draft': async (input, call) =>
    namespaceOf(input, call).drafts.discard(input.text('name'), { author: call.user.name }),

  async rollback(input, call) {
    const { author, comment: reason } = authorship(input, call);
    const namespace = namespaceOf(input, call);
    await namespace.rollback({ to: input.integer('to'), expect: input.integer('expect'), author, reason });
  },

  async 'start-gray'(input, call) {
    const namespace = namespaceOf(input, call);
    const gray = { ...authorship(input, call), name: input.text('name'), expect: input.integer('expect') };
    const draft = await draftOf(namespace, input, call);
    // `start` validates the rules.
    await namespace.gray.start({ ...gray, draft, rules: input.list('rules') as GrayRule[] });
  },

  'widen-gray': async (input, call) =>
    (await grayOf(input, call)).setPercent(input.number('percent'), authorship(input, call)),
  'promote-gray': async (input, call) => (await grayOf(input, call)).promote(authorship(input, call)),
  'abandon-gray': async (input, call) => (await grayOf(input, call)).abandon(authorship(input, call)),
};

async function grayOf(input: Input<Actions['abandon-gray']>, call: Call): Promise<Gray> {
  const gray = await namespaceOf(input, call).gray.open(input.text('name'));
  if ((await gray.info())?.version === input.integer('version')) return gray;
  throw new HttpError(409, 'this gray release has ended, and another one has its name');
}

async function draftOf(namespace: ConfigNamespace, input: Input<DraftInput>, { user }: Call): Promise<PageDraft> {
  const author = user.name;
  const opening = input.has('saved') ? openSaved(namespace, input, author) : namespace.draft({ author });
  const draft = (await opening) as PageDraft;
  const keysByBase = new Map<number, Set<string>>();
  const budget = { values: 0, secrets: 0 };
  if (input.has('file')) applyFile(draft, input.object('file'), budget);
  for (const [at, each] of input.list('edits').entries()) {
    const edit = new Input<Edit>(each);
    const key = edit.text('key');
    if (edit.has('secret')) {
      if (++budget.secrets > limits.draftSecrets)
        throw new HttpError(413, `the draft exceeds the limit of ${limits.draftSecrets} new secrets`);
      draft.setSecret(key, edit.text('secret', limits.bodyBytes));
    } else if (edit.has('json')) setJson(draft, key, edit.text('json', limits.bodyBytes), budget);
    else draft.delete(key);
    const base = edit.has('base') ? edit.integer('base') : draft.baseVersion;
    if (base !== draft.baseVersion) keysByBase.set(base, (keysByBase.get(base) ?? new Set<string>()).add(key));
    if (at % editsPerStep === 0) await user.charge(0);
  }
  for (const [base, keys] of keysByBase) await draft.checkEdits(base, keys);
  return draft;
}

/** Has the effect of `coterie config import`. The page has parsed the file. */
function applyFile(draft: Draft, file: Input<NonNullable<DraftInput['file']>>, budget: { values: number }): void {
  const items = parseJson('the file', file.text('json', limits.bodyBytes), budget);
  if (!isPlainObject(items)) throw invalid('the file', 'must be a JSON object');
  const secret = draft.secrets.find((key) => Object.hasOwn(items, key));
  if (secret !== undefined) throw invalid(`'${secret}'`, 'is a secret, which a file cannot set');
  draft.replace(file.flag('merge') ? { ...draft.items, ...items } : items);
}

async function openSaved(namespace: ConfigNamespace, input: Input<DraftInput>, author: string): Promise<Draft> {
  const saved = input.object('saved');
  const draft = await namespace.drafts.open(saved.text('name'), { author });
  const stored = (await namespace.drafts.list()).find(({ name }) => name === saved.text('name'));
  if (stored?.at === saved.integer('at')) return draft;
  throw new HttpError(409, 'the draft was saved again after you opened it: review it once more');
}

/** Refuses what `JSON.parse` would silently round or drop. The importer does too, but is too slow for a member. */
function setJson(draft: Draft, key: string, json: string, budget: { values: number }): void {
  const what = `the value of '${fieldText(key)}'`;
  const value = parseJson(what, json, budget);
  draft.set(key, value);
  const canonical = JSON.stringify(value);
  if (json === canonical) return;
  const withoutStrings = (text: string): string => text.replace(/\\./g, '').replace(/"[^"]*"/g, '');
  const written = withoutStrings(json);
  if (written.split(':').length !== withoutStrings(canonical).split(':').length)
    throw invalid(what, 'has a duplicate key');
  try {
    for (const number of new Set(written.match(/\d[\d.e+-]*/gi))) exactNumber(number, 1);
  } catch {
    throw invalid(what, 'has a number that cannot be stored without rounding: quote it to keep it as text');
  }
}
