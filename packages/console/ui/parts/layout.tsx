import type { ComponentChildren, VNode } from 'preact';
import { useId, useState } from 'preact/hooks';

type Children = { children: ComponentChildren };

export function Heading({ title, children }: { title: ComponentChildren } & Partial<Children>): VNode {
  return (
    <div class="heading">
      <h1>{title}</h1>
      <div class="actions">{children}</div>
    </div>
  );
}

export function Card({ title, actions, children }: { title: string; actions?: ComponentChildren } & Children): VNode {
  const id = useId();
  return (
    <section class="card" aria-labelledby={id}>
      <div class="card-head">
        <h2 id={id}>{title}</h2>
        <div class="actions">{actions}</div>
      </div>
      {children}
    </section>
  );
}

export function Tabs({
  tabs,
  current,
  hrefOf,
  label = 'Sections',
}: {
  tabs: Readonly<Record<string, string>>;
  current: string;
  hrefOf: (tab: string) => string;
  label?: string;
}): VNode {
  return (
    <nav class="tabs" aria-label={label}>
      {Object.entries(tabs).map(([tab, title]) => (
        <a href={hrefOf(tab)} aria-current={tab === current ? 'page' : undefined}>
          {title}
        </a>
      ))}
    </nav>
  );
}

export function Facts({ facts }: { facts: Readonly<Record<string, ComponentChildren>> }): VNode {
  return (
    <dl class="facts">
      {Object.entries(facts).map(([name, value]) => (
        <div>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** A form field. Inputs are uncontrolled, so that live updates never disturb typing. */
export function Field({ label, hint, children }: { label: string; hint?: string | undefined } & Children): VNode {
  return (
    <label class="field">
      <span>{label}</span>
      {children}
      {hint !== undefined && <small>{hint}</small>}
    </label>
  );
}

/** The text of a submitted form's field. */
export type Fields = (name: string) => string;

export function fieldsOf(event: Event): Fields {
  event.preventDefault();
  const data = new FormData(event.currentTarget as HTMLFormElement);
  return (name) => (data.get(name) as string | null) ?? '';
}

/** A one-field form. `options` are offered as suggestions. */
export function Search(props: {
  label: string;
  value: string;
  onSubmit: (value: string) => void;
  options?: readonly string[];
}): VNode {
  const { label, value, onSubmit, options = [] } = props;
  const list = useId();
  return (
    <form class="search" onSubmit={(event) => onSubmit(fieldsOf(event)('text'))}>
      <input
        name="text"
        aria-label={label}
        placeholder={label}
        list={list}
        defaultValue={value}
        autocomplete="off"
        autocapitalize="off"
        ref={useDefault(value)}
      />
      <datalist id={list}>
        {options.map((option) => (
          <option value={option} />
        ))}
      </datalist>
      <button aria-label={`Go: ${label}`}>Go</button>
    </form>
  );
}

/** Overwrites what was typed only when the value changes, as it does after following a link. */
function useDefault(value: string): (input: HTMLInputElement | null) => void {
  const [applied] = useState({ value });
  return (input) => {
    if (input !== null && applied.value !== value) input.value = applied.value = value;
  };
}

/** A filter with fixed choices. The empty choice selects everything. */
export function Choice(props: {
  label: string;
  value: string;
  options: readonly string[];
  onChange: (value: string) => void;
}): VNode {
  return (
    <select
      aria-label={props.label}
      value={props.value}
      onChange={(event) => props.onChange(event.currentTarget.value)}
    >
      {[...new Set(['', ...props.options, props.value])].map((option) => (
        <option value={option}>{option || `Any ${props.label.toLowerCase()}`}</option>
      ))}
    </select>
  );
}
