import type { ComponentChildren, VNode } from 'preact';
import type { Tally, Value } from '../../src/protocol.js';
import type { Live } from '../api.js';
import { count, sentence } from '../format.js';

export type Tone = 'good' | 'warn' | 'bad' | 'accent' | 'plain';

export function Badge({ tone = 'plain', children }: { tone?: Tone | undefined; children: ComponentChildren }): VNode {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Notice({ tone, title, children }: { tone: Tone; title?: string; children: ComponentChildren }): VNode {
  return (
    <p class={`notice ${tone}`}>
      {title !== undefined && <strong>{title} </strong>}
      {children}
    </p>
  );
}

export function Empty({ children }: { children: ComponentChildren }): VNode {
  return <p class="empty">{children}</p>;
}

/** Shows the result of a read, or why there is none. */
export function Loaded<T>({
  live: { data, error },
  children,
}: {
  live: Live<T>;
  children: (data: T) => ComponentChildren;
}): VNode {
  // The page's banner reports a lost connection.
  const reported = error !== undefined && (data === undefined || error.status !== 0);
  return (
    <>
      {reported && (
        <Notice tone="warn" title={error.status === 403 ? 'No access.' : 'Could not load.'}>
          {sentence(error.message)}
        </Notice>
      )}
      {data === undefined
        ? error === undefined && (
            <p class="empty loading" aria-busy="true">
              Loading…
            </p>
          )
        : children(data)}
    </>
  );
}

export function ValueText({ value: { text, hex, bytes, truncated } }: { value: Value }): VNode {
  if (bytes === 0) return <span class="muted">empty</span>;
  return (
    <>
      {hex && <Badge>hex</Badge>}{' '}
      <code>
        {hex ? spacedHex(text) : text}
        {truncated && '…'}
      </code>
    </>
  );
}

export const spacedHex = (digits: string): string => digits.replace(/..(?!$)/g, '$& ');

export function TallyBadges({ tally, toneOf }: { tally: Tally; toneOf: (group: string) => Tone }): VNode {
  return (
    <span class="badges">
      {tally.counts.map(([group, n]) => (
        <Badge tone={toneOf(group)}>
          {count(n)} {group}
        </Badge>
      ))}
      {tally.partial && <span class="muted">and more</span>}
    </span>
  );
}
