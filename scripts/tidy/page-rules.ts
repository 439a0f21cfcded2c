import path from 'node:path';
import ts from 'typescript';
import { packageFolders } from '../run/build.mjs';
import { exists, filesBelow, parse, read, root, type SourceText } from './source-tree.js';

const withoutCodeBlocks = (text: string): string => text.replace(/```[\s\S]*?```/g, '');

/** The relative links of a page. A link without a path targets the page itself. */
function linksOf({ file, text }: SourceText): { target: string; linked: string; anchor: string }[] {
  const prose = withoutCodeBlocks(text).replace(/`[^`]*`/g, '');
  return [...prose.matchAll(/\]\(([^)#\s]*)(?:#([^)\s]*))?\)/g)]
    .filter(([, target = '']) => !/^[a-z]+:/.test(target))
    .map(([, target = '', anchor = '']) => ({
      target,
      linked: target === '' ? file : path.posix.join(path.posix.dirname(file), target),
      anchor,
    }));
}

/** Relative links to files that do not exist. */
export function deadLinks(page: SourceText, isThere: (file: string) => boolean = exists): string[] {
  return linksOf(page)
    .filter(({ target, linked }) => target !== '' && !isThere(linked))
    .map(({ target }) => `${page.file} links to ${target}, which does not exist`);
}

/** The anchors that GitHub generates for a page's headings. Repeated headings get the suffixes -1, -2 and so on. */
export function anchorsOf(text: string): Set<string> {
  const anchors = new Set<string>();
  for (const [, heading = ''] of withoutCodeBlocks(text).matchAll(/^#{1,6} +(.*\S)/gm)) {
    const slug = heading
      .replace(/\]\([^)]*\)/g, '')
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-');
    let anchor = slug;
    for (let repeat = 1; anchors.has(anchor); repeat++) anchor = `${slug}-${repeat}`;
    anchors.add(anchor);
  }
  return anchors;
}

/** Links to headings that do not exist. A link to a folder targets its README. */
export function deadAnchors(all: readonly SourceText[]): string[] {
  const anchors = new Map(all.map(({ file, text }) => [file, anchorsOf(text)]));
  return all.flatMap((page) =>
    linksOf(page)
      .filter(({ linked, anchor }) => {
        const known = anchors.get(linked) ?? anchors.get(path.posix.join(linked, 'README.md'));
        return anchor !== '' && known !== undefined && !known.has(anchor);
      })
      .map(({ target, anchor }) => `${page.file} links to ${target}#${anchor}, but there is no such heading`),
  );
}

/** Paths of pages, such as `docs/errors.md#err_closed`, that are in a message, a comment or a rule and lead nowhere. */
export function deadMentions(sources: readonly SourceText[], all: readonly SourceText[]): string[] {
  const anchors = new Map(all.map(({ file, text }) => [file, anchorsOf(text)]));
  return sources.flatMap(({ file, text }) =>
    [...text.replace(/https?:\S+/g, '').matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)]
      .filter(([, page = '', anchor]) => !(anchor === undefined ? anchors.has(page) : anchors.get(page)?.has(anchor)))
      .map(([mention]) => `${file} names ${mention}, which does not exist`),
  );
}

/** Pages that the manual's index does not list in the section that is named after their folder. */
export function indexFaults(index: string, files: readonly string[]): string[] {
  const sections = index.split(/^## /m);
  return files.flatMap((file) => {
    const [, link, folder = ''] = /^docs\/((\w+)\/[^/]+)$/.exec(file) ?? [];
    const section = sections.find((text) => text.toLowerCase().startsWith(`${folder}\n`));
    return link === undefined || section?.includes(`](${link})`) ? [] : [`docs/README.md lacks ${link} in ${folder}`];
  });
}

/** The codes that the source knows: the members of `ErrorFields`. */
export function declaredCodes(): string[] {
  const tree = parse(read('packages/errors/src/codes.ts'));
  const fields = tree.statements.find((node) => ts.isInterfaceDeclaration(node) && node.name.text === 'ErrorFields');
  if (fields === undefined || !ts.isInterfaceDeclaration(fields)) throw new Error('codes.ts declares no ErrorFields');
  return fields.members.map((member) => member.name?.getText(tree) ?? '');
}

/** The codes that have an entry of their own: a heading with the code in it. */
export const describedCodes = (page: string): string[] =>
  [...page.matchAll(/^#{2,3} .*?\b(ERR_[A-Z_]+)/gm)].map((match) => match[1] ?? '');

export function errorPageFaults(page: string, codes: readonly string[]): string[] {
  const described = describedCodes(page);
  const sections = new Map(
    page.split(/^#{2,3} /m).map((section) => [/\bERR_[A-Z_]+/.exec(section)?.[0] ?? '', section]),
  );
  return [
    ...codes.filter((code) => !described.includes(code)).map((code) => `docs/errors.md has no entry for ${code}`),
    ...described
      .filter((code) => !codes.includes(code))
      .map((code) => `docs/errors.md describes ${code}, which does not exist`),
    ...described
      .filter((code, i) => described.indexOf(code) !== i)
      .map((code) => `docs/errors.md describes ${code} twice`),
    ...codes
      .filter((code) => described.includes(code) && !(sections.get(code) ?? '').includes('**Remedy**'))
      .map((code) => `docs/errors.md: ${code} lacks Remedy`),
  ];
}

/** Where limits and options with a number are declared. The page of limits or of options has a row for each. */
const limitDeclarations: readonly (readonly [file: string, name: string])[] = [
  ['packages/kv/src/limits.ts', 'replicatedLimits'],
  ['packages/kv/src/limits.ts', 'MvccLimits'],
  ['packages/kv/src/api/limits.ts', 'KvLimits'],
  ['packages/kv/src/channels/limits.ts', 'channelLimits'],
  ['packages/raft/src/node/options.ts', 'NodeOptions'],
  ['packages/transport-ws/src/options.ts', 'WsTransportLimits'],
];

/** The names of the members of an interface, or of the object that a constant is. */
export function memberNames(source: SourceText, name: string): string[] {
  const tree = parse(source);
  const names: string[] = [];
  const take = (members: readonly ts.NamedDeclaration[]): void =>
    void names.push(...members.map((member) => member.name?.getText(tree) ?? ''));
  const visit = (node: ts.Node): void => {
    if (ts.isInterfaceDeclaration(node) && node.name.text === name) take(node.members);
    else if (ts.isVariableDeclaration(node) && node.name.getText(tree) === name && node.initializer !== undefined) {
      const value = ts.isAsExpression(node.initializer) ? node.initializer.expression : node.initializer;
      if (ts.isObjectLiteralExpression(value)) take(value.properties);
    } else ts.forEachChild(node, visit);
  };
  visit(tree);
  return names;
}

/** Limits that the page of limits has no row for. */
export function limitPageFaults(page: string, declarations = limitDeclarations): string[] {
  return declarations.flatMap(([file, name]) => {
    const names = memberNames(read(file), name);
    if (names.length === 0) return [`${file} declares no ${name}`];
    return names
      .filter((limit) => !page.includes(`\n| \`${limit}\` `))
      .map((limit) => `docs/reference/limits.md has no row for ${limit}`);
  });
}

/**
 * Codes in the text of the source that the errors package does not know: a typing mistake in a comment or a message.
 */
export function unknownCodes({ file, text }: SourceText, codes: readonly string[]): string[] {
  return (
    [...text.matchAll(/\bERR_[A-Z]+(?:_[A-Z]+)*\b/g)]
      .map((match) => match[0])
      // Node's own codes share the prefix.
      .filter(
        (code) =>
          !codes.includes(code) &&
          !/^ERR_(ACCESS|SOCKET|SERVER|STREAM|WORKER|OUT_OF|INVALID|UNHANDLED|MODULE|USE_AFTER|TLS|SSL|HTTP)_/.test(
            code,
          ),
      )
      .map((code) => `${file} names ${code}, which does not exist`)
  );
}

/** A package that can be used alone says how: a README with code in it. */
export function packagePageFaults(): string[] {
  return packageFolders(root)
    .filter((folder) => exists(`${folder}/src`))
    .flatMap((folder) => {
      if (!exists(`${folder}/README.md`)) return [`${folder} has no README.md`];
      return /^```[jt]s/m.test(read(`${folder}/README.md`).text) ? [] : [`${folder}/README.md has no example`];
    });
}

/** Decisions are numbered without a gap and listed in the index. */
export function decisionFaults(): string[] {
  const names = filesBelow('docs/internals/adr', ['.md'])
    .map((file) => path.posix.basename(file))
    .filter((name) => name !== 'README.md');
  const index = read('docs/internals/adr/README.md').text;
  return names.flatMap((name, i) => {
    const faults: string[] = [];
    if (!/^\d{4}-[a-z0-9-]+\.md$/.test(name))
      faults.push(`docs/internals/adr/${name} is not named 0000-what-was-decided.md`);
    else if (Number(name.slice(0, 4)) !== i + 1)
      faults.push(`docs/internals/adr/${name} should be number ${i + 1}: no gap, no number twice`);
    if (!index.includes(`(${name})`)) faults.push(`docs/internals/adr/README.md does not list ${name}`);
    return faults;
  });
}
