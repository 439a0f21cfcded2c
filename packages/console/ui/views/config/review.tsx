import type { ComponentChildren, VNode } from 'preact';
import type { DraftInput, GrayRule } from '../../../src/protocol.js';
import { act, read } from '../../api.js';
import { sentence } from '../../format.js';
import { askAfter } from '../../parts/dialog.js';
import { Field, type Fields } from '../../parts/layout.js';
import { Notice } from '../../parts/states.js';
import { CommentField, Diff } from './changes.js';

interface Step {
  readonly confirm: string;
  readonly done: string;
  readonly fields: ComponentChildren;
  /** @param expect the main release that the diff was made against */
  readonly run: (field: Fields, expect: number) => Promise<unknown>;
}

/** The ways to finish a draft. Each shows the diff first. */
export function DraftButtons({ input, onDone }: { input: DraftInput; onDone?: () => void }): VNode {
  const review =
    (title: string, { fields, run, ...texts }: Step) =>
    (): void =>
      askAfter(title, read('preview', input), ({ changes, warnings, expect }) => ({
        ...texts,
        body: (
          <>
            {warnings.map((warning) => (
              <Notice tone="warn">{sentence(warning)}</Notice>
            ))}
            <Diff changes={changes} />
            {fields}
          </>
        ),
        run: (field) => run(field, expect).then(onDone),
      }));
  const save = review('Save the draft for review', {
    confirm: 'Save',
    done: 'The draft was saved.',
    fields: <NameField />,
    run: (field) => act('save-draft', { ...input, name: field('name') }),
  });
  const gray = review('Start a gray release', {
    confirm: 'Start',
    done: 'The gray release has started.',
    fields: <GrayFields />,
    run: (field, expect) =>
      act('start-gray', { ...input, expect, name: field('name'), comment: field('comment'), rules: [ruleOf(field)] }),
  });
  const publish = review('Publish to all instances?', {
    confirm: 'Publish',
    done: 'The release was published.',
    fields: <CommentField />,
    run: (field, expect) => act('publish', { ...input, expect, comment: field('comment') }),
  });
  return (
    <>
      {input.saved === undefined && <button onClick={save}>Save draft</button>}
      <button onClick={gray}>Start gray release</button>
      <button class="solid" onClick={publish}>
        Review and publish
      </button>
    </>
  );
}

const NameField = (): VNode => (
  <Field label="Name">
    <input name="name" required autocomplete="off" />
  </Field>
);

export function PercentField({ value }: { value: number }): VNode {
  return (
    <Field label="Percent of instances">
      <input name="percent" type="number" min={0} max={100} step={0.01} required defaultValue={String(value)} />
    </Field>
  );
}

function GrayFields(): VNode {
  return (
    <>
      <div class="pair">
        <NameField />
        <PercentField value={10} />
      </div>
      <Field
        label="Labels"
        hint="Optional. Selects only instances with all these labels, such as zone=eu-1, tier=canary."
      >
        <input name="labels" autocomplete="off" autocapitalize="off" />
      </Field>
      <CommentField />
    </>
  );
}

function ruleOf(field: Fields): GrayRule {
  const pairs = field('labels')
    .split(',')
    .filter((each) => each.trim() !== '')
    .map((each) => {
      const [, name, value = ''] = /^([^=]*[^=\s])\s*=(.*)$/.exec(each) ?? [];
      if (name === undefined) throw new Error(`the label '${each.trim()}' must have the form name=value`);
      return [name.trim(), value.trim()] as const;
    });
  return { percent: Number(field('percent')), ...(pairs.length > 0 && { labels: Object.fromEntries(pairs) }) };
}
