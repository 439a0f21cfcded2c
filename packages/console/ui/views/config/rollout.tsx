import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ConfigInstance, Gray } from '../../../src/protocol.js';
import { act, read, useRead } from '../../api.js';
import { count, ruleText, time } from '../../format.js';
import { ask, askAfter } from '../../parts/dialog.js';
import { Card, Choice } from '../../parts/layout.js';
import { Badge, Notice, type Tone } from '../../parts/states.js';
import { PagedTable, Table, usePages, type Columns } from '../../parts/table.js';
import { CommentField, Diff, type Place, type TabProps } from './changes.js';
import { PercentField } from './review.js';

export function Rollout({ place, info }: TabProps): VNode {
  const [release, setRelease] = useState('');
  const tally = useRead('rollout', place).data;
  const counts = tally?.counts ?? [];
  const toneOf = (text: string): Tone =>
    text.includes(' (gray ') ? 'warn' : text === `v${info.current?.version ?? 0}` ? 'accent' : 'plain';
  const grayColumns: Columns<Gray> = {
    Name: ({ name }) => <strong>{name}</strong>,
    Release: ({ version, behind }) => (
      <span class="badges">
        <Badge tone="warn">v{version}</Badge>
        {behind && <Badge>behind main</Badge>}
      </span>
    ),
    Selects: ({ rules }) => ruleText(rules),
    Started: ({ at, author }) => `${time(at)} by ${author}`,
    ...(info.writable && { Actions: (gray: Gray) => <GrayActions place={place} gray={gray} /> }),
  };
  const columns: Columns<ConfigInstance> = {
    Instance: ({ instanceId }) => <strong>{instanceId}</strong>,
    Release: (row) => <Badge tone={toneOf(row.release)}>{row.release}</Badge>,
    Labels: ({ labels }) => <code>{labels || '–'}</code>,
    Reason: ({ reason, problem }) => (
      <>
        {reason} {problem !== undefined && <Badge tone="bad">{problem}</Badge>}
      </>
    ),
  };
  return (
    <>
      <Card title="Gray releases">
        <Table
          rows={info.grays}
          columns={grayColumns}
          idOf={({ version }) => version}
          empty="No gray release is running. Start one from a draft, under Items."
        />
      </Card>
      <Card
        title="Instances"
        actions={
          <Choice label="Release" value={release} options={counts.map(([group]) => group)} onChange={setRelease} />
        }
      >
        {counts.length > 0 && (
          <>
            <div class="timeline" aria-hidden="true">
              {counts.map(([group, n]) => (
                <span class={`share-${toneOf(group)}`} style={{ flexGrow: n }} />
              ))}
            </div>
            <p class="badges shares">
              {counts.map(([group, n]) => (
                <Badge tone={toneOf(group)}>
                  {count(n)} on {group}
                </Badge>
              ))}
              {tally?.partial === true && <span class="muted">and more</span>}
            </p>
          </>
        )}
        <PagedTable
          paging={usePages('followers', { ...place, release })}
          columns={columns}
          idOf={({ instanceId }) => instanceId}
          empty={release === '' ? 'No running client follows this namespace.' : 'No instance has this release.'}
        />
      </Card>
    </>
  );
}

function GrayActions({ place, gray }: { place: Place; gray: Gray }): VNode {
  const { name, version, baseVersion, behind, rules } = gray;
  const target = { ...place, name, version };
  const percent = rules.find((rule) => rule.percent !== undefined)?.percent;
  const widen = (): void =>
    ask(`Widen ${name}`, {
      confirm: 'Set percent',
      done: 'The percentage was changed.',
      body: (
        <>
          <p>A higher percentage only adds instances. A lower one returns some to the main release.</p>
          <PercentField value={percent ?? 0} />
          <CommentField />
        </>
      ),
      run: (field) => act('widen-gray', { ...target, percent: Number(field('percent')), comment: field('comment') }),
    });
  const promote = (): void =>
    askAfter(
      `Promote ${name} to all instances?`,
      read('diff', { ...place, before: baseVersion, after: version }).catch(() => undefined),
      (changes) => ({
        confirm: 'Promote',
        done: 'The gray release was promoted.',
        body: (
          <>
            {behind && (
              <Notice tone="warn">
                The main release has changed since v{baseVersion}. The gray's edits are applied on top of it.
              </Notice>
            )}
            {changes ? (
              <Diff changes={changes} />
            ) : (
              <Notice tone="warn">The diff is not available: v{baseVersion} could not be read.</Notice>
            )}
            <CommentField />
          </>
        ),
        run: (field) => act('promote-gray', { ...target, comment: field('comment') }),
      }),
    );
  const abandon = (): void =>
    ask(`Abandon ${name}?`, {
      confirm: 'Abandon',
      danger: true,
      done: 'The gray release was abandoned.',
      body: (
        <>
          <p>Its instances return to the main release.</p>
          <CommentField />
        </>
      ),
      run: (field) => act('abandon-gray', { ...target, comment: field('comment') }),
    });
  return (
    <div class="actions">
      {percent !== undefined && <button onClick={widen}>Widen</button>}
      <button onClick={promote}>Promote</button>
      <button class="danger" onClick={abandon}>
        Abandon
      </button>
    </div>
  );
}
