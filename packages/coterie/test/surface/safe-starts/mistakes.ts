// The ways in which a setting gets lost between a user's intent and a start.
import { inspect } from 'node:util';

export type Options = Readonly<Record<string, unknown>>;

/** Options in which one setting is wrong. */
export interface Mistake {
  readonly title: string;
  readonly options: Options;
  /** An omitted setting selects its default. Every other mistake can be seen in the options. */
  readonly kind: 'omitted' | 'empty' | 'misspelt' | 'misplaced secret';
}

/** Each has a part that no message could contain by chance. */
export const secret = 'Zq7-the-secret-of-the-cluster-0123456789';
export const accountSecret = 'Zq7-the-secret-of-an-account-0123456789';

/** Looks at the message, the stack, the fields and the causes. */
export function showsSecret(error: unknown): boolean {
  return /Zq7|BEGIN [A-Z ]*PRIVATE KEY/i.test(inspect(error, { depth: null, showHidden: true }));
}

const blanks = ['', ' ', ' '.repeat(40), '\r\n', `\ufeff${'\t'.repeat(40)}`];

/** A name with its last letter dropped or doubled, two letters swapped, other separators or another letter case. */
export function misspellings(name: string): string[] {
  const spellings = [
    name.slice(0, -1),
    name + name.at(-1)!,
    name.slice(0, -2) + name.at(-1)! + name.at(-2)!,
    name[0]! + name[2 % name.length]! + name.slice(1, 2) + name.slice(3),
    name.replace(/([a-z])([A-Z])/g, '$1_$2').toLowerCase(),
    name.replace(/[-_]/g, ''),
    name.toLowerCase(),
    name.toUpperCase(),
    name[0]!.toUpperCase() + name.slice(1).toLowerCase(),
  ];
  return [...new Set(spellings)].filter((spelling) => spelling !== name);
}

/** Every mistake in the setting at `path`, such as `cluster.secret`. */
export function mistakesAt(complete: Options, path: string, empties: readonly unknown[] = blanks): Mistake[] {
  const names = path.split('.');
  const name = names.pop()!;
  const value = [...names, name].reduce<unknown>((object, each) => (object as Options)[each], complete);
  if (value === undefined) throw new Error(`the complete options have no ${path}`);
  const mistake = (kind: Mistake['kind'], title: string, fields: Options): Mistake => ({
    kind,
    title: `${path} ${title}`,
    options: replaced(complete, names, name, fields),
  });
  const emptyLists = Array.isArray(value) ? [[], ...blanks.map((blank) => [blank])] : [];
  return [
    mistake('omitted', 'is unset', {}),
    mistake('omitted', 'is undefined', { [name]: undefined }),
    ...[...empties, ...emptyLists].map((empty) => mistake('empty', `is ${JSON.stringify(empty)}`, { [name]: empty })),
    ...misspellings(name).map((spelling) => mistake('misspelt', `is spelt ${spelling}`, { [spelling]: value })),
  ];
}

/** Empty values that code or a file can have, and a variable or flag cannot. */
export const emptyValues: readonly unknown[] = [...blanks, null];

/** A secret where something else belongs. */
export function secretAt(complete: Options, path: string, text = accountSecret): Mistake {
  const names = path.split('.');
  const name = names.pop()!;
  const options = replaced(complete, names, name, { [name]: text });
  return { kind: 'misplaced secret', title: `${path} is a secret`, options };
}

function replaced(object: Options, parents: readonly string[], name: string, fields: Options): Options {
  const [parent, ...deeper] = parents;
  if (parent !== undefined) return { ...object, [parent]: replaced(object[parent] as Options, deeper, name, fields) };
  return { ...Object.fromEntries(Object.entries(object).filter(([key]) => key !== name)), ...fields };
}
