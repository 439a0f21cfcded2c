import path from 'node:path';
import ts from 'typescript';
import { declarationsIn, type ExportedNames } from '@coterie/test-support/exported-names';

const options: ts.CompilerOptions = {
  module: ts.ModuleKind.NodeNext,
  moduleResolution: ts.ModuleResolutionKind.NodeNext,
  target: ts.ScriptTarget.ES2023,
  lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
  strict: true,
  exactOptionalPropertyTypes: true,
  skipLibCheck: true,
  noEmit: true,
  types: ['node'],
};

/**
 * Two builds of one class are never the same type to TypeScript while it has private members, nor are two symbols. A
 * program has one build only, so neither is compared.
 */
const byShape = (text: string): string =>
  text
    .replace(/^\s*(#private|private (readonly )?\w+);$/gm, '')
    .replace(/\bconst (\w+): unique symbol;/g, "const $1: '$1';");

/** Of two packages with one name and one version TypeScript reads the first only, and would compare it with itself. */
const ofAnotherVersion = (text: string): string => text.replace(/"version": "/, '"version": "0.0.0-');

/** Compiles programs that exist in memory only. @returns what is wrong in them, a line each */
function compile(programs: ReadonlyMap<string, string>, modules: string): string[] {
  const all = { ...options, typeRoots: [path.join(modules, '@types')] };
  const host = ts.createCompilerHost(all);
  const { readFile, fileExists } = host;
  host.readFile = (file) => {
    const text = programs.get(file) ?? readFile(file);
    if (text !== undefined && file.endsWith('.d.ts')) return byShape(text);
    const released = path.basename(file) === 'package.json' && !file.startsWith(path.dirname(modules));
    return text !== undefined && released ? ofAnotherVersion(text) : text;
  };
  host.fileExists = (file) => programs.has(file) || fileExists(file);
  host.getSourceFile = (file, target) => {
    const text = host.readFile(file);
    return text === undefined ? undefined : ts.createSourceFile(file, text, target);
  };
  const program = ts.createProgram([...programs.keys()], all, host);
  return [...programs.keys()].flatMap((file) => {
    const source = program.getSourceFile(file);
    return [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)].map((found) => {
      const { line } = source!.getLineAndCharacterOfPosition(found.start ?? 0);
      return `${source!.text.split('\n')[line]!.trim()}  // ${ts.flattenDiagnosticMessageText(found.messageText, ' ')}`;
    });
  });
}

/** For one exported name, the types of all that it takes: `[what, released, today]`. */
function taken(name: string, members: readonly string[]): (readonly [string, string, string])[] {
  const needed = members.map((member) => /^<(\d)>$/.exec(member)?.[1]).find((count) => count !== undefined);
  const filled = needed === undefined ? '' : `<${Array(Number(needed)).fill('any').join(', ')}>`;
  const both = (member: string, type: (build: string) => string) =>
    [`${name} ${member}`, type('Was'), type('Now')] as const;
  return members.flatMap((member) => {
    if (member === '()') return [both(member, (build) => `Parameters<typeof ${build}.${name}>`)];
    if (member === 'new()') return [both(member, (build) => `ConstructorParameters<typeof ${build}.${name}>`)];
    const [, dot, method] = /^(\.?)(\w+)\(\)$/.exec(member) ?? [];
    if (method === undefined) return [];
    const owner = (build: string): string => (dot === '.' ? `typeof ${build}.${name}` : `${build}.${name}${filled}`);
    return [both(member, (build) => `Taken<${owner(build)}, '${method}'>`)];
  });
}

/**
 * Calls everything of today's build with the very types that the released one took: an option that is gone or means
 * another type, or one that has to be given now, is a fault.
 *
 * @param released the `node_modules` with the released packages
 * @param names what they export
 * @param today the `node_modules` with today's
 */
export function compileFaults(released: string, names: ExportedNames, today: string): string[] {
  const now = declarationsIn(today);
  const programs = new Map<string, string>();
  for (const [entry, file] of declarationsIn(released)) {
    const all = Object.entries(names[entry] ?? {}).flatMap(([name, members]) => taken(name, members));
    const lines = [
      `import type * as Was from ${JSON.stringify(file.replace(/\.d\.ts$/, '.js'))};`,
      `import type * as Now from ${JSON.stringify(now.get(entry)!.replace(/\.d\.ts$/, '.js'))};`,
      'type Takes<Given extends Wanted, Wanted> = Given;',
      // Of a union, the method of those that have one.
      'type Method<T, K> = T extends unknown ? (K extends keyof T ? NonNullable<T[K]> : never) : never;',
      'type Taken<T, K> = Method<T, K> extends (...args: infer Args) => unknown ? Args : never;',
      ...all.map(([what, was, is], i) => `export type T${i} = Takes<${was}, ${is}>; // ${what}`),
    ];
    programs.set(path.join(released, '..', `${entry.replaceAll('/', '-')}.ts`), lines.join('\n'));
  }
  return compile(programs, today);
}

/** Compiles a program against the packages in a `node_modules`, as if it stood beside that. */
export function programFaults(text: string, modules: string): string[] {
  return compile(new Map([[path.join(modules, '..', 'user-program.ts'), text]]), modules);
}
