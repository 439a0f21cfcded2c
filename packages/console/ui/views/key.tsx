import type { VNode } from 'preact';
import type { KeyDetail, KeyVersion, Value } from '../../src/protocol.js';
import { act, useRead } from '../api.js';
import { count, duration, size } from '../format.js';
import { ask } from '../parts/dialog.js';
import { Card, Facts, Field, type Fields } from '../parts/layout.js';
import { Empty, Loaded, Notice, spacedHex, ValueText } from '../parts/states.js';
import { Table, type Columns } from '../parts/table.js';
import { go } from '../route.js';

const historyColumns: Columns<KeyVersion> = {
  Version: ({ version }) => <strong>v{version}</strong>,
  Revision: ({ modRevision }) => count(modRevision),
  Value: ({ value }) => <ValueText value={value} />,
};

const historyEnds = {
  created: 'The key has not changed since it was created.',
  compacted: 'Earlier versions were compacted.',
  limit: 'Earlier versions are not shown.',
};

export function KeyView({ name }: { name: string }): VNode {
  return (
    <Loaded live={useRead('key', { key: name })}>
      {({ entry, writable }) =>
        entry === undefined ? (
          <Card title="Value">
            <Empty>This key does not exist. It may have been deleted, or have expired.</Empty>
          </Card>
        ) : (
          <>
            <Card title="Value" actions={writable && <KeyActions name={name} entry={entry} />}>
              <pre class="value" tabIndex={0}>
                <ValueText value={entry.value} />
              </pre>
              <Facts facts={factsOf(entry)} />
            </Card>
            <Card title="History">
              <Table
                kind="history"
                rows={entry.history}
                columns={historyColumns}
                idOf={({ version }) => version}
                empty={historyEnds[entry.historyEnd]}
              />
              {entry.history.length > 0 && entry.historyEnd !== 'created' && (
                <Empty>{historyEnds[entry.historyEnd]}</Empty>
              )}
            </Card>
          </>
        )
      }
    </Loaded>
  );
}

function factsOf({ value, version, createRevision, modRevision, lease }: KeyDetail): Record<string, string> {
  const { ttlMs, remainingMs = 0 } = lease ?? {};
  return {
    Size: size(value.bytes),
    Version: count(version),
    'Created at revision': count(createRevision),
    'Changed at revision': count(modRevision),
    Lease: lease === undefined ? 'none' : String(lease.id),
    ...(ttlMs !== undefined && { 'Expires in': `${duration(remainingMs)} (TTL ${duration(ttlMs)})` }),
  };
}

function RecipeWarning({ name }: { name: string }): VNode | null {
  if (!/~recipes\/|~config[\w-]*\//.test(name)) return null;
  return (
    <Notice tone="warn">A recipe owns this key. Changing it here can release a lock or damage configuration.</Notice>
  );
}

function ValueFields({ value }: { value?: Value }): VNode {
  return (
    <>
      <Field label="Value">
        <textarea
          name="value"
          rows={8}
          spellcheck={false}
          defaultValue={value?.hex === true ? spacedHex(value.text) : value?.text}
        />
      </Field>
      <label class="check">
        <input type="checkbox" name="hex" defaultChecked={value?.hex} /> Hex digits
      </label>
    </>
  );
}

const msPerUnit: Readonly<Record<string, number>> = {
  seconds: 1_000,
  minutes: 60_000,
  hours: 3_600_000,
  days: 86_400_000,
};

function TtlFields({ leased = false }: { leased?: boolean }): VNode {
  const hint = leased ? 'If empty, the key keeps its TTL or lease.' : 'If empty, the key does not expire.';
  return (
    <div class="pair">
      <Field label="TTL" hint={hint}>
        <input name="ttl" type="number" min={0} step="any" />
      </Field>
      <Field label="Unit">
        <select name="unit">
          {Object.keys(msPerUnit).map((unit) => (
            <option>{unit}</option>
          ))}
        </select>
      </Field>
    </div>
  );
}

function ttlMsOf(field: Fields): number | undefined {
  if (field('ttl') === '') return undefined;
  const ttlMs = Math.round(Number(field('ttl')) * msPerUnit[field('unit')]!);
  if (ttlMs === 0) throw new Error('the TTL must be above 0');
  return ttlMs;
}

function KeyActions({
  name: key,
  entry: { value, lease, modRevision: ifRevision },
}: {
  name: string;
  entry: KeyDetail;
}): VNode {
  // A text area reports every line break as a line feed.
  const withLineBreaks = (text: string): string => text.replace(/\r?\n/g, value.text.includes('\r') ? '\r\n' : '\n');
  const edit = (): void =>
    ask('Edit key', {
      confirm: 'Save',
      done: 'The key was saved.',
      body: (
        <>
          <p>
            <code>{key}</code> is saved only if it is still at revision {count(ifRevision)}.
          </p>
          <RecipeWarning name={key} />
          <ValueFields value={value} />
          <TtlFields leased={lease !== undefined} />
        </>
      ),
      run: (field) =>
        act('put', {
          key,
          ifRevision,
          text: withLineBreaks(field('value')),
          hex: field('hex') !== '',
          ttlMs: ttlMsOf(field),
        }),
    });
  const remove = (): void =>
    ask('Delete key?', {
      confirm: 'Delete',
      danger: true,
      done: 'The key was deleted.',
      body: (
        <>
          <p>
            <code>{key}</code> is deleted if it is still at revision {count(ifRevision)}.
          </p>
          <RecipeWarning name={key} />
        </>
      ),
      run: () => act('delete', { key, ifRevision }),
    });
  return (
    <>
      {!value.truncated && <button onClick={edit}>Edit</button>}
      <button class="danger" onClick={remove}>
        Delete
      </button>
    </>
  );
}

export function askToCreate(prefix: string): void {
  ask('New key', {
    confirm: 'Create',
    done: 'The key was created.',
    body: (
      <>
        <Field label="Key" hint="For binary data, write hex: and then the bytes, such as hex:00ff.">
          <input name="key" required defaultValue={prefix} autocomplete="off" autocapitalize="off" />
        </Field>
        <ValueFields />
        <TtlFields />
      </>
    ),
    run: async (field) => {
      await act('put', {
        key: field('key'),
        ifRevision: 0,
        text: field('value').replaceAll('\r\n', '\n'),
        hex: field('hex') !== '',
        ttlMs: ttlMsOf(field),
      });
      go('keys', { key: field('key') });
    },
  });
}
