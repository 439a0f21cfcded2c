import { invalid } from '@coterie/errors';
import { isPlainObject } from '@coterie/kv';
import { duration, wholeNumber } from '../quantities.js';
import type { etcdFlags } from './etcd-flags.js';
import type { fileSettings, secretSettings, serveFlags } from './flags.js';

/** A setting's name: its flag without the dashes. */
export type SettingName =
  keyof typeof serveFlags | keyof typeof etcdFlags | (typeof secretSettings)[number] | (typeof fileSettings)[number];

/** A value as it was given. */
export interface Setting {
  /** Text, or any JSON value if it comes from a file. */
  readonly value: unknown;
  /** The flag, variable or key, for messages. */
  readonly origin: string;
  /** Why it has no value: it is empty or misspelt. It then counts as unset. */
  readonly problem?: string;
}

export const noValue = 'has no value: give it one, or remove it';

/** The settings of one source, by name. */
export type Source = ReadonlyMap<string, Setting>;

/**
 * Settings from several sources, of which the first one that has a name wins. Each getter returns undefined for an
 * unset name, and throws ERR_INVALID_ARGUMENT that names the origin of an invalid value.
 */
export class Settings {
  /** The settings with a `problem`, which all other members leave out. */
  readonly unusable: readonly (readonly [name: string, Setting])[];
  readonly #sources: readonly Source[];

  constructor(sources: readonly Source[]) {
    const isUsable = ([, { problem }]: readonly [string, Setting]): boolean => problem === undefined;
    this.unusable = sources.flatMap((source) => [...source].filter((entry) => !isUsable(entry)));
    this.#sources = sources.map((source) => new Map([...source].filter(isUsable)));
  }

  /** Every setting that is in effect. */
  get all(): Source {
    return new Map(this.#sources.toReversed().flatMap((source) => [...source]));
  }

  /** Of several alternatives, the one from the source with the highest precedence. */
  first<Name extends SettingName>(...names: readonly Name[]): Name | undefined {
    return this.#sources.flatMap((source) => names.filter((name) => source.has(name)))[0];
  }

  has(...names: readonly SettingName[]): boolean {
    return this.first(...names) !== undefined;
  }

  /** Where the value came from. The flag, if it is unset. */
  origin(name: SettingName): string {
    return this.#find(name)?.origin ?? `--${name}`;
  }

  raw(name: SettingName): unknown {
    return this.#find(name)?.value;
  }

  text(name: SettingName): string | undefined {
    const value = this.raw(name);
    return value === undefined ? undefined : this.#textOf(name, value);
  }

  /** A shell does not expand `~` in a file or after `=`. The data would go to a directory of that name. */
  path(name: SettingName): string | undefined {
    const text = this.text(name);
    if (text === undefined || !/^~([\\/]|$)/.test(text)) return text;
    throw invalid(this.origin(name), 'starts with ~, which is not expanded here: write the full path');
  }

  /** Accepts the spellings of Go's flags, as etcd does. */
  boolean(name: SettingName): boolean | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    if (/^(true|t|1)$/i.test(text)) return true;
    if (/^(false|f|0)$/i.test(text)) return false;
    throw invalid(this.origin(name), `must be true or false, not '${text}'`);
  }

  number(name: SettingName): number | undefined {
    const text = this.text(name);
    return text === undefined ? undefined : wholeNumber(this.origin(name), text);
  }

  /**
   * In ms. Accepts compound durations such as `1h30m`.
   *
   * @param bareUnit the unit of a plain number. Without it, a unit is required.
   */
  duration(name: SettingName, bareUnit = ''): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const parts = /^\d+$/.test(text) ? [`${text}${bareUnit}`] : text.split(/(?<=[a-z])(?=\d)/);
    return parts.reduce((ms, part) => ms + duration(this.origin(name), part), 0);
  }

  choice<Choice extends string>(name: SettingName, choices: readonly Choice[]): Choice | undefined {
    const text = this.text(name);
    const choice = choices.find((each) => each === text?.toLowerCase());
    if (text === undefined || choice !== undefined) return choice;
    throw invalid(this.origin(name), `must be one of ${choices.join(', ')}, not '${text}'`);
  }

  /** The items of a list or of comma-separated text. Never empty. */
  list(name: SettingName): readonly string[] | undefined {
    const value = this.raw(name);
    if (value === undefined) return undefined;
    const texts = isPlainObject(value)
      ? Object.entries(value).map(([key, item]) => `${key}=${this.#textOf(name, item)}`)
      : [value].flat().flatMap((item) => this.#textOf(name, item).split(','));
    const items = texts.map((item) => item.trim()).filter((item) => item !== '');
    if (items.length === 0) throw invalid(this.origin(name), 'is an empty list: give it an item, or remove it');
    return items;
  }

  /** A list of `NAME=URL`, or an object in a file. */
  pairs(name: SettingName): readonly (readonly [string, string])[] | undefined {
    return this.list(name)?.map((item) => {
      const [, key, value] = /^([^=]+?)\s*=\s*(.+)$/.exec(item) ?? [];
      if (key !== undefined && value !== undefined) return [key, value];
      throw invalid(this.origin(name), `must be a list of NAME=URL, but has '${item}'`);
    });
  }

  #find(name: SettingName): Setting | undefined {
    return this.#sources.find((source) => source.has(name))?.get(name);
  }

  #textOf(name: SettingName, value: unknown): string {
    if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') return String(value);
    throw invalid(this.origin(name), 'must be a single value, not a list, an object or null');
  }
}
