import type { VNode } from 'preact';
import type { ItemChange, Namespace } from '../../../src/protocol.js';
import { count } from '../../format.js';
import { Field } from '../../parts/layout.js';
import { Badge, Empty } from '../../parts/states.js';

/** Identifies a namespace. */
export type Place = { readonly scope: string; readonly namespace: string };

/** The props of each tab of a namespace. */
export type TabProps = { readonly place: Place; readonly info: Namespace };

export const mask = '••••••••';
const changeTones = { added: 'good', changed: 'warn', deleted: 'bad' } as const;
const changesShown = 500;

export function Diff({ changes }: { changes: readonly ItemChange[] }): VNode {
  if (changes.length === 0) return <Empty>No item changes.</Empty>;
  return (
    <ul class="diff" aria-label="Diff" tabIndex={0}>
      {changes.slice(0, changesShown).map(({ key, type, secret, from, to }) => (
        <li>
          <div>
            <code>{key}</code> <Badge tone={changeTones[type]}>{type}</Badge> {secret && <Badge>secret</Badge>}
          </div>
          {type !== 'added' && <del>{from ?? mask}</del>}
          {type !== 'deleted' && <ins>{to ?? mask}</ins>}
        </li>
      ))}
      {changes.length > changesShown && <li>and {count(changes.length - changesShown)} more changes</li>}
    </ul>
  );
}

export function CommentField(): VNode {
  return (
    <Field label="Comment" hint="Stored in the audit log.">
      <input name="comment" autocomplete="off" />
    </Field>
  );
}
