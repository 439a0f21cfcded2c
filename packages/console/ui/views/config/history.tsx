import type { VNode } from 'preact';
import type { AuditRow, ReleaseSummary } from '../../../src/protocol.js';
import { act, read } from '../../api.js';
import { ruleText, time } from '../../format.js';
import { askAfter } from '../../parts/dialog.js';
import { Card } from '../../parts/layout.js';
import { Badge } from '../../parts/states.js';
import { PagedTable, RowButton, usePages, type Columns } from '../../parts/table.js';
import { CommentField, Diff, type TabProps } from './changes.js';

export function Releases({ place, info }: TabProps): VNode {
  const current = info.current?.version ?? 0;
  const showChanges = ({ version, baseVersion = 0 }: ReleaseSummary): void =>
    askAfter(`Changes in v${version}`, read('diff', { ...place, before: baseVersion, after: version }), (changes) => ({
      body: <Diff changes={changes} />,
    }));
  const rollBack = (to: number): void =>
    askAfter(`Roll back to v${to}?`, read('diff', { ...place, before: current, after: to }), (changes) => ({
      confirm: 'Roll back',
      danger: true,
      done: `The items of v${to} were published again.`,
      body: (
        <>
          <p>Its items are published as a new release. Gray releases keep running.</p>
          <Diff changes={changes} />
          <CommentField />
        </>
      ),
      run: (field) => act('rollback', { ...place, to, expect: current, comment: field('comment') }),
    }));
  const columns: Columns<ReleaseSummary> = {
    Release: ({ version, restores }) => (
      <span class="badges">
        <strong>v{version}</strong>
        {version === current && <Badge tone="accent">current</Badge>}
        {restores !== undefined && <Badge>restores v{restores}</Badge>}
      </span>
    ),
    Published: ({ at, author }) => `${time(at)} by ${author}`,
    Comment: ({ comment }) => comment,
    Actions: (release) => (
      <div class="actions">
        {info.writable && release.version < current && (
          <RowButton label="Roll back" row={`v${release.version}`} danger onClick={() => rollBack(release.version)} />
        )}
        <RowButton label="Changes" row={`v${release.version}`} onClick={() => showChanges(release)} />
      </div>
    ),
  };
  return (
    <Card title="Releases">
      <PagedTable
        paging={usePages('releases', place)}
        columns={columns}
        idOf={({ version }) => version}
        empty="Nothing has been published yet."
      />
    </Card>
  );
}

function detailOf({ from, to, gray, draft, rules }: AuditRow): string {
  const versions = to === undefined ? '' : `${from === undefined ? '' : `v${from} → `}v${to}`;
  return [versions, gray && `gray ${gray}`, draft && `draft ${draft}`, rules && ruleText(rules)]
    .filter(Boolean)
    .join(', ');
}

const auditColumns: Columns<AuditRow> = {
  Time: ({ at }) => time(at),
  User: ({ actor }) => actor,
  Action: ({ action }) => <Badge>{action}</Badge>,
  Detail: detailOf,
  Keys: ({ keys, changed }) =>
    changed > 0 && (
      <>
        <code>{keys.join(', ')}</code>
        {changed > keys.length && ` and ${changed - keys.length} more`}
      </>
    ),
  Comment: ({ comment }) => comment,
};

export function Audit({ place }: TabProps): VNode {
  return (
    <Card title="Audit log">
      <PagedTable
        paging={usePages('audit', place)}
        columns={auditColumns}
        idOf={({ sequence }) => sequence}
        empty="Nothing has changed yet."
      />
    </Card>
  );
}
