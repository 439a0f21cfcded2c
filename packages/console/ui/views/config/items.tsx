import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Edit, Item, SavedDraft } from '../../../src/protocol.js';
import { act, read } from '../../api.js';
import { plural, time } from '../../format.js';
import { ask } from '../../parts/dialog.js';
import { Card, Field, Search, type Fields } from '../../parts/layout.js';
import { Badge, Empty } from '../../parts/states.js';
import { PagedTable, RowButton, Table, usePages, type Columns } from '../../parts/table.js';
import { mask, type Place, type TabProps } from './changes.js';
import { askToExport, askToImport, loadFormats } from './files.js';
import { DraftButtons } from './review.js';

/** The unsaved edits of each namespace. They survive navigation, and never enter the browser's storage. */
const unsaved = new Map<string, readonly Edit[]>();

let editor: string | undefined;

/** Discards the unsaved edits if another user has signed in. */
export function setEditor(name: string): void {
  if (name !== editor) unsaved.clear();
  editor = name;
}

addEventListener('beforeunload', (event) => {
  if ([...unsaved.values()].flat().length > 0) event.preventDefault();
});

function useEdits(place: Place): [readonly Edit[], (edits: readonly Edit[]) => void] {
  const id = JSON.stringify(place);
  const [, render] = useState<readonly Edit[]>();
  const setEdits = (edits: readonly Edit[]): void => {
    unsaved.set(id, edits);
    render(edits);
  };
  return [unsaved.get(id) ?? [], setEdits];
}

const editsShown = 100;

const deletes = ({ json, secret }: Edit): boolean => json === undefined && secret === undefined;

function ItemValue({ json }: Item): VNode {
  return json === undefined ? (
    <>
      <code>{mask}</code> <Badge>secret</Badge>
    </>
  ) : (
    <div class="clip tall">
      <code>{json}</code>
    </div>
  );
}

export function Items({ place, info }: TabProps): VNode {
  const [filter, setFilter] = useState('');
  const [edits, setEdits] = useEdits(place);
  const without = (key: string): Edit[] => edits.filter((each) => each.key !== key);
  const editOf = (key: string): Edit | undefined => edits.find((each) => each.key === key);
  const paging = usePages('items', { ...place, filter });
  const shownVersion = paging.live.data?.version ?? info.current?.version ?? 0;
  const put = (edit: Edit): void =>
    setEdits([...without(edit.key), { ...edit, base: editOf(edit.key)?.base ?? shownVersion }]);
  const edit = (item?: Item): void =>
    ask(item ? 'Edit item' : 'Add item', {
      confirm: 'Add to draft',
      body: <ItemFields item={item} setsSecrets={info.setsSecrets} />,
      run: async (field) => put(await editFrom(field, (key) => currentValue(place, key, editOf(key)))),
    });
  const editLatest = (item: Item): void => edit({ ...item, json: editOf(item.key)?.json ?? item.json });
  const columns: Columns<Item> = {
    Key: ({ key }) => (
      <>
        <code>{key}</code> {editOf(key) && <Badge tone="warn">in draft</Badge>}
      </>
    ),
    Value: ItemValue,
    ...(info.writable && {
      Actions: (item: Item) => (
        <div class="actions">
          {(item.json !== undefined || info.setsSecrets) && (
            <RowButton label="Edit" row={item.key} onClick={() => editLatest(item)} />
          )}
          <RowButton label="Delete" row={item.key} onClick={() => put({ key: item.key })} />
        </div>
      ),
    }),
  };
  const editColumns: Columns<Edit> = {
    Key: ({ key }) => <code>{key}</code>,
    'New value': (each) => (deletes(each) ? <Badge tone="bad">deleted</Badge> : <ItemValue {...each} />),
    Actions: ({ key }) => <RowButton label="Undo" row={key} onClick={() => setEdits(without(key))} />,
  };
  const actions = (
    <>
      <Search label="Key contains" value={filter} onSubmit={setFilter} />
      {info.current && <button onClick={() => askToExport(place)}>Export</button>}
      {info.writable && <button onClick={() => askToImport(place, edits, setEdits)}>Import</button>}
      {info.writable && <button onClick={() => edit()}>Add item</button>}
    </>
  );
  return (
    <>
      {edits.length > 0 && (
        <Card
          title={`Your draft: ${plural(edits.length, 'edit')}`}
          actions={
            <>
              <button onClick={() => setEdits([])}>Undo all</button>
              <DraftButtons input={{ ...place, edits }} onDone={() => setEdits([])} />
            </>
          }
        >
          <Table kind="items" rows={edits.slice(-editsShown)} columns={editColumns} idOf={({ key }) => key} empty="" />
          {edits.length > editsShown && <Empty>and {plural(edits.length - editsShown, 'earlier edit')}</Empty>}
        </Card>
      )}
      <Card title={info.current ? `Items of v${info.current.version}` : 'Items'} actions={actions}>
        <PagedTable
          kind="items"
          paging={paging}
          columns={columns}
          idOf={({ key }) => key}
          empty={
            filter === ''
              ? 'No items yet. Edits collect in a draft until it is published.'
              : 'No key contains this text.'
          }
        />
      </Card>
      {info.drafts.length > 0 && <SavedDrafts place={place} info={info} />}
    </>
  );
}

const typeHints: Readonly<Record<string, string>> = {
  Automatic: 'An existing item keeps its type. For a new value such as 3 or false, choose Text or JSON.',
  JSON: 'A number, true, false, null, a list or an object.',
};

function ItemFields({ item, setsSecrets }: { item: Item | undefined; setsSecrets: boolean }): VNode {
  const stored: unknown = item?.json === undefined ? '' : JSON.parse(item.json);
  // A text area would drop carriage returns.
  const isText = typeof stored === 'string' && !stored.includes('\r');
  const isSecret = item !== undefined && item.json === undefined;
  const storedType = isSecret ? 'Secret' : isText ? 'Text' : 'JSON';
  const [type, setType] = useState(item === undefined ? 'Automatic' : storedType);
  const types = isSecret ? ['Secret'] : ['Automatic', 'Text', 'JSON', ...(setsSecrets ? ['Secret'] : [])];
  return (
    <>
      <Field label="Key">
        <input
          name="key"
          required
          readOnly={item !== undefined}
          defaultValue={item?.key}
          autocomplete="off"
          autocapitalize="off"
        />
      </Field>
      <Field label="Type" hint={typeHints[type]}>
        <select name="type" value={type} onChange={(event) => setType(event.currentTarget.value)}>
          {types.map((each) => (
            <option>{each}</option>
          ))}
        </select>
      </Field>
      <Field label="Value">
        {type === 'Secret' ? (
          <SecretInput />
        ) : (
          <textarea
            name="value"
            rows={5}
            spellcheck={false}
            defaultValue={isText ? stored : JSON.stringify(stored, null, 2)}
          />
        )}
      </Field>
    </>
  );
}

/** A password field replaces line breaks with spaces, so pasted text such as a PEM key moves to a masked text area. */
function SecretInput(): VNode {
  const [lines, setLines] = useState<string>();
  const area = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => area.current?.focus(), [lines]);
  const onPaste = (event: ClipboardEvent): void => {
    const text = event.clipboardData?.getData('text') ?? '';
    if (!/[\r\n]/.test(text.trim())) return;
    event.preventDefault();
    setLines(text);
  };
  return lines === undefined ? (
    <input name="value" type="password" autocomplete="new-password" required onPaste={onPaste} />
  ) : (
    <textarea
      ref={area}
      name="value"
      class="masked"
      rows={5}
      spellcheck={false}
      autocomplete="off"
      required
      defaultValue={lines}
    />
  );
}

/** The value of an item after its edit in the draft, if any. An empty string stands for a secret. */
async function currentValue(place: Place, key: string, edit: Edit | undefined): Promise<unknown> {
  if (edit !== undefined && deletes(edit)) return undefined;
  const item = edit ?? (await read('items', { ...place, filter: key, from: key })).items[0];
  return item?.key === key ? JSON.parse(item.json ?? '""') : undefined;
}

async function editFrom(field: Fields, currentOf: (key: string) => Promise<unknown>): Promise<Edit> {
  const [key, type, text] = [field('key'), field('type'), field('value').replaceAll('\r\n', '\n')];
  if (type === 'Secret') return { key, secret: text };
  const isText =
    type === 'Automatic'
      ? (await loadFormats()).impliedType(text, await currentOf(key), 'choose the type Text or JSON') === 'text'
      : type === 'Text';
  if (isText) return { key, json: JSON.stringify(text) };
  try {
    JSON.parse(text);
  } catch (cause) {
    throw new Error(`the value is not valid JSON: ${(cause as Error).message}`, { cause });
  }
  return { key, json: text };
}

function SavedDrafts({ place, info }: TabProps): VNode {
  const discard = (name: string): void =>
    ask('Discard the draft?', {
      confirm: 'Discard',
      danger: true,
      done: 'The draft was discarded.',
      body: (
        <p>
          The edits in <strong>{name}</strong> are lost.
        </p>
      ),
      run: () => act('discard-draft', { ...place, name }),
    });
  const columns: Columns<SavedDraft> = {
    Name: ({ name }) => <strong>{name}</strong>,
    Keys: ({ keys }) => <code>{keys.join(', ')}</code>,
    Saved: ({ at, editor }) => `${time(at)} by ${editor}`,
    ...(info.writable && {
      Actions: ({ name, at }: SavedDraft) => (
        <div class="actions">
          <button class="danger" onClick={() => discard(name)}>
            Discard
          </button>
          <DraftButtons input={{ ...place, edits: [], saved: { name, at } }} />
        </div>
      ),
    }),
  };
  return (
    <Card title="Saved drafts">
      <Table rows={info.drafts} columns={columns} idOf={({ name }) => name} empty="" />
    </Card>
  );
}
