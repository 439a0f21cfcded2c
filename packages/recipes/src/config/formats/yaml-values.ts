import type { Alias, ParsedNode, Scalar, YAMLMap } from 'yaml';
import { overLimit } from '../../kernel/errors.js';
import {
  badLine,
  configFileLimits as limits,
  Members,
  quoteKey,
  tooDeep,
  type Entries,
  type Warn,
} from './document.js';
import { exactNumber } from './numbers.js';

const coreTag = 'tag:yaml.org,2002:';
const nulls = /^(?:|~|null|Null|NULL)$/;
const booleans = /^(?:true|True|TRUE|false|False|FALSE)$/;
/** Text that YAML 1.1 or 1.2 parsers convert to a boolean or a number. */
const retypedElsewhere =
  /^(?:yes|no|on|off|[-+]?(?:\.inf|\.nan|0x[\da-f_]+|0[ob][\d_]+|\d[\d_:]*(?:\.\d*)?(?:e[-+]?\d+)?|\.\d+))$/i;

/** Whether the text is a number that converts back to the same text, unlike `007`, `1.10` or `1e3`. */
export function isPlainNumber(text: string): boolean {
  return /^-?[\d.]+$/.test(text) && String(Number(text)) === text && Math.abs(Number(text)) <= Number.MAX_SAFE_INTEGER;
}

interface Anchored {
  readonly value: unknown;
  readonly size: number;
  readonly height: number;
}

/** Converts the nodes of one YAML document into JSON values. */
export class YamlValues {
  readonly #yaml: typeof import('yaml');
  readonly #lineAt: (offset: number) => number;
  readonly #warn: Warn;
  readonly #anchors = new Map<string, Anchored>();
  #aliases = 0;
  #aliasBytes = 0;
  /** About the bytes so far as JSON, with aliases expanded. */
  #size = 0;
  /** The greatest depth within the node that is being converted. */
  #deepest = 0;

  constructor(yaml: typeof import('yaml'), lineAt: (offset: number) => number, warn: Warn) {
    this.#yaml = yaml;
    this.#lineAt = lineAt;
    this.#warn = warn;
  }

  /** The pairs of a mapping. Its own keys override those merged with `<<`. */
  entriesOf(map: YAMLMap.Parsed, depth: number): Entries {
    const members = new Members();
    const merges = new Members();
    for (const { key, value } of map.items) {
      const line = this.#lineAt(key.range[0]);
      if (!this.#yaml.isScalar(key) || key.range[0] === key.range[1])
        throw badLine(line, 'a key must be text; quote a value that starts with "{" or "["');
      const name = key.source;
      this.#size += name.length + '"":'.length;
      if (name === '<<' && key.type === 'PLAIN') merges.add(name, this.#merged(value, depth, line), line);
      else members.add(name, this.#valueOf(value, name, depth), line);
    }
    return new Map([...((merges.entries.get('<<') as Entries | undefined) ?? []), ...members.entries]);
  }

  /** In a list of mappings, the first one that has a key wins (https://yaml.org/type/merge.html). */
  #merged(node: ParsedNode | null, depth: number, line: number): Entries {
    const sources = [this.#valueOf(node, '<<', depth)].flat();
    if (sources.some((source) => typeof source !== 'object' || source === null || Array.isArray(source)))
      throw badLine(line, 'the merge key << needs a mapping or a list of mappings');
    return new Map(sources.reverse().flatMap((source) => Object.entries(source as object)));
  }

  /** @param depth the number of collections around the node, not counting the top level */
  #valueOf(node: ParsedNode | null, key: string, depth: number): unknown {
    if (node === null) return null;
    const line = this.#lineAt(node.range[0]);
    if (this.#yaml.isAlias(node)) return this.#resolve(node, depth, line);
    const [sizeBefore, deepestBefore] = [this.#size++, this.#deepest];
    this.#deepest = depth;
    // An alias inside the node must not resolve to an earlier anchor of the same name.
    if (node.anchor !== undefined) this.#anchors.delete(node.anchor);
    let value: unknown;
    if (this.#yaml.isScalar(node)) value = this.#scalar(node, key, line);
    else {
      if (node.tag !== undefined && node.tag !== `${coreTag}map` && node.tag !== `${coreTag}seq`) throw badTag(line);
      this.#size += '[]'.length;
      if (++this.#deepest > limits.depth) throw tooDeep(line);
      value = this.#yaml.isMap(node)
        ? Object.fromEntries(this.entriesOf(node, depth + 1))
        : node.items.map((item) => this.#valueOf(item, key, depth + 1));
    }
    if (node.anchor !== undefined)
      this.#anchors.set(node.anchor, { value, size: this.#size - sizeBefore, height: this.#deepest - depth });
    this.#deepest = Math.max(this.#deepest, deepestBefore);
    return value;
  }

  #resolve(alias: Alias, depth: number, line: number): unknown {
    const anchored = this.#anchors.get(alias.source);
    if (anchored === undefined)
      throw badLine(line, 'the alias is circular or has no earlier anchor; quote a value that starts with "*"');
    if (++this.#aliases > limits.aliases)
      throw overLimit(`line ${line}: the file exceeds the limit of ${limits.aliases} aliases`, limits.aliases);
    this.#size += anchored.size;
    if ((this.#aliasBytes += anchored.size) > limits.aliasBytes)
      throw overLimit(`line ${line}: aliases expand beyond the limit of ${limits.aliasBytes} bytes`, limits.aliasBytes);
    this.#deepest = Math.max(this.#deepest, depth + anchored.height);
    if (this.#deepest > limits.depth) throw tooDeep(line);
    // Several times faster than structuredClone().
    return JSON.parse(JSON.stringify(anchored.value));
  }

  #scalar(node: Scalar.Parsed, key: string, line: number): unknown {
    const text = node.source;
    this.#size += text.length;
    if (node.tag !== undefined) return tagged(node.tag, text, line);
    if (node.type !== 'PLAIN') return text;
    if (text === '' && node.anchor !== undefined)
      throw badLine(line, 'the anchor has no value; quote a value that starts with "&"');
    if (text === '' && /^\S/.test(node.comment ?? ''))
      this.#warn(line, `${quoteKey(key)} is null, because "#" starts a comment; quote a value that starts with "#"`);
    if (/\p{Zs}(?:$|#)/u.test(text)) this.#warn(line, `${quoteKey(key)}: a no-break space is part of the value`);
    if (nulls.test(text)) return null;
    if (booleans.test(text)) return text.toLowerCase() === 'true';
    if (isPlainNumber(text)) return Number(text);
    if (retypedElsewhere.test(text))
      this.#warn(line, `${quoteKey(key)} is kept as text; quote it, or write true, false or a plain number`);
    return text;
  }
}

function tagged(tag: string, text: string, line: number): unknown {
  if (tag === `${coreTag}str`) return text;
  if (tag === `${coreTag}null` && nulls.test(text)) return null;
  if (tag === `${coreTag}bool` && booleans.test(text)) return text.toLowerCase() === 'true';
  // A leading zero means octal in YAML 1.1 and decimal in YAML 1.2.
  if (tag === `${coreTag}float` || (tag === `${coreTag}int` && /^[-+]?(?:0|[1-9]\d*)$/.test(text)))
    return exactNumber(text, line);
  throw badTag(line);
}

function badTag(line: number): Error {
  return badLine(line, 'the tag is not supported or does not match its value; quote a value that starts with "!"');
}
