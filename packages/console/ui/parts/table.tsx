import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Page, Reads } from '../../src/protocol.js';
import { useRead, type Live } from '../api.js';
import { Empty, Loaded } from './states.js';

/** The cell of each column, by its heading. The column `Actions` has a hidden heading. */
export type Columns<T> = Readonly<Record<string, (row: T) => ComponentChildren>>;

interface TableProps<T> {
  readonly columns: Columns<T>;
  /** Identifies a row, so that focus stays with it while the list changes. */
  readonly idOf: (row: T) => string | number;
  readonly empty: ComponentChildren;
  readonly kind?: string;
}

/** At phone width, each row becomes a block whose cells have labels. */
export function Table<T>({ rows, columns, idOf, empty, kind }: TableProps<T> & { rows: readonly T[] }): VNode {
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  const entries = Object.entries(columns);
  return (
    <table class={kind}>
      <thead>
        <tr>
          {entries.map(([title]) => (
            <th scope="col" data-label={title}>
              {title === 'Actions' ? <span class="hidden">{title}</span> : title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={idOf(row)}>
            {entries.map(([title, cell]) => (
              <td data-label={title}>
                <div>{cell(row)}</div>
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** A button of one row. Its accessible name says which. */
export function RowButton(props: { label: string; row: string; danger?: boolean; onClick: () => void }): VNode {
  const { label, row, danger, onClick } = props;
  return (
    <button
      type="button"
      class={danger === true ? 'danger' : undefined}
      aria-label={`${label}: ${row}`}
      onClick={onClick}
    >
      {label}
    </button>
  );
}

/** One page of a list, with the cursors that led to it. */
export interface Paging<P> {
  readonly live: Live<P>;
  readonly cursors: readonly string[];
  readonly turn: (cursors: readonly string[]) => void;
}

/** The page of each list, by the name of its read. The browser's history entry keeps it across a reload. */
type SavedPages = Readonly<Record<string, { list: string; cursors: readonly string[] } | undefined>> | null;

/** Returns each list to its first page when it renders next. */
export const forgetPages = (): void => history.replaceState(null, '');

/** Reads a list page by page. Another input starts at the first page. */
export function usePages<N extends keyof Reads>(name: N, input: Reads[N][0], everyMs = 1_000): Paging<Reads[N][1]> {
  const list = JSON.stringify(input);
  const [, render] = useState<object>();
  const saved = (history.state as SavedPages)?.[name];
  const cursors = saved?.list === list ? saved.cursors : [];
  const live = useRead(name, { ...input, from: cursors.at(-1) }, { everyMs });
  const turn = (next: readonly string[]): void => {
    history.replaceState({ ...(history.state as SavedPages), [name]: { list, cursors: next } }, '');
    render({});
  };
  return { live, cursors, turn };
}

export function PagedTable<T>({ paging, ...table }: TableProps<T> & { paging: Paging<Page<T>> }): VNode {
  const { live, cursors, turn } = paging;
  const next = live.data?.next;
  const paged = cursors.length > 0 || next !== undefined;
  // A disabled button would lose the keyboard focus while the next page loads.
  return (
    <>
      <Loaded live={live}>
        {({ items }) => <Table {...table} rows={items} empty={paged ? 'Nothing on this page.' : table.empty} />}
      </Loaded>
      {paged && (
        <div class="pager">
          <button aria-disabled={cursors.length === 0} onClick={() => turn(cursors.slice(0, -1))}>
            Previous
          </button>
          <span class="muted">Page {cursors.length + 1}</span>
          <button aria-disabled={next === undefined} onClick={() => next !== undefined && turn([...cursors, next])}>
            Next
          </button>
        </div>
      )}
    </>
  );
}
