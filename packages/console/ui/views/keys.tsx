import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Change, KeyRow, SessionUser } from '../../src/protocol.js';
import { read, type ApiError } from '../api.js';
import { count } from '../format.js';
import { Card, Heading, Search } from '../parts/layout.js';
import { Badge, Notice, ValueText } from '../parts/states.js';
import { PagedTable, Table, usePages, type Columns } from '../parts/table.js';
import { go, href, type Route } from '../route.js';
import { askToCreate, KeyView } from './key.js';

export function KeysView({ route, user }: { route: Route; user: SessionUser }): VNode {
  const [prefix, key] = [route.param('prefix'), route.param('key')];
  return (
    <>
      <Heading title="Keys">
        <Search
          label="Prefix"
          value={prefix}
          options={user.prefixes}
          onSubmit={(text) => go('keys', { prefix: text })}
        />
        {user.writes && (
          <button class="solid" onClick={() => askToCreate(prefix)}>
            New key
          </button>
        )}
      </Heading>
      {(key || prefix) && <Breadcrumbs path={key || prefix} />}
      {key === '' ? <Browser prefix={prefix} /> : <KeyView name={key} />}
    </>
  );
}

function Breadcrumbs({ path }: { path: string }): VNode {
  const parts = path.match(/[^/]*\/|[^/]+/g) ?? [];
  return (
    <nav class="crumbs" aria-label="Prefix path">
      <a href={href('keys')}>All keys</a>
      {parts.map((part, at) =>
        at === parts.length - 1 ? (
          <code aria-current="page">{part}</code>
        ) : (
          <a href={href('keys', { prefix: parts.slice(0, at + 1).join('') })}>
            <code>{part}</code>
          </a>
        ),
      )}
    </nav>
  );
}

const keyColumns: Columns<KeyRow> = {
  Key: ({ key, name, folder, leased }) => (
    <>
      <a class={folder ? 'folder' : undefined} href={href('keys', folder ? { prefix: key } : { key })}>
        <code>{name.trim() === '' ? JSON.stringify(name) : name}</code>
      </a>{' '}
      {leased === true && <Badge>lease</Badge>}
    </>
  ),
  Value: ({ value }) =>
    value && (
      <div class="clip">
        <ValueText value={value} />
      </div>
    ),
  Revision: ({ modRevision }) => modRevision && count(modRevision),
};

/** The user's last choice, which outlasts the view. */
let hidesRecipes = true;

function Browser({ prefix }: { prefix: string }): VNode {
  const [hide, setHide] = useState(hidesRecipes);
  const paging = usePages('keys', { prefix, hide });
  const [watching, setWatching] = useState(false);
  const readable = paging.live.data?.readable;
  const watch = readable !== false && (
    <button onClick={() => setWatching(!watching)}>{watching ? 'Stop watching' : 'Watch changes'}</button>
  );
  const actions = (
    <>
      <label class="check">
        <input type="checkbox" checked={!hide} onChange={() => setHide((hidesRecipes = !hide))} /> Show recipe and
        configuration keys
      </label>
      {watch}
    </>
  );
  const empty = prefix === '' ? 'The store has no keys yet.' : 'No key has this prefix.';
  return (
    <div class={watching ? 'columns watching' : undefined}>
      <Card title={prefix === '' ? 'All keys' : 'Keys with this prefix'} actions={actions}>
        {readable === false && <Notice tone="plain">Your account can read only the prefixes below.</Notice>}
        <PagedTable
          kind="keys"
          paging={paging}
          columns={keyColumns}
          idOf={({ key }) => key}
          empty={paging.live.data?.hidden === true ? 'Only hidden recipe and configuration keys are here.' : empty}
        />
      </Card>
      {watching && <Watch key={`${String(hide)} ${prefix}`} prefix={prefix} hide={hide} />}
    </div>
  );
}

const changesShown = 100;
const watchPauseMs = 250;

const changeColumns: Columns<Change> = {
  Key: ({ key }) => (
    <a href={href('keys', { key })}>
      <code>{key}</code>
    </a>
  ),
  Change: ({ type, value }) =>
    value ? (
      <div class="clip">
        <ValueText value={value} />
      </div>
    ) : (
      <Badge tone="bad">{type}</Badge>
    ),
  Revision: ({ revision }) => count(revision),
};

function Watch({ prefix, hide }: { prefix: string; hide: boolean }): VNode {
  const [state, setState] = useState<{ changes: readonly Change[]; skipped?: boolean; error?: string }>();
  useEffect(() => {
    let [stopped, after] = [false, undefined as number | undefined];
    const poll = async (): Promise<void> => {
      try {
        const { changes, revision, skipped } = await read('changes', { prefix, hide, after });
        after = revision;
        setState((last) => ({
          changes: [...changes.toReversed(), ...(last?.changes ?? [])].slice(0, changesShown),
          skipped: skipped || last?.skipped === true,
        }));
      } catch (error) {
        setState((last) => ({ changes: [], ...last, error: (error as ApiError).message }));
      }
      setTimeout(() => void (stopped || poll()), watchPauseMs);
    };
    void poll();
    return () => void (stopped = true);
  }, []);
  const { changes = [], skipped, error } = state ?? {};
  return (
    <Card title="Live changes">
      {error !== undefined && <Notice tone="warn">The watch is paused: {error}.</Notice>}
      {skipped === true && (
        <Notice tone="plain">Some changes came too fast to show. Choose a longer prefix to see all.</Notice>
      )}
      <Table
        kind="keys"
        rows={changes}
        columns={changeColumns}
        idOf={({ revision, key }) => `${revision} ${key}`}
        empty={state ? 'Waiting for a change.' : 'Starting the watch…'}
      />
    </Card>
  );
}
