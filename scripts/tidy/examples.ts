import path from 'node:path';
import ts from 'typescript';
import { packageFolders } from '../run/build.mjs';
import { exists, filesBelow, pages, read, root, type SourceText } from './source-tree.js';

/** A program in the documentation. */
export interface Example {
  /** Its location: `README.md:12`. */
  readonly at: string;
  readonly language: 'js' | 'ts';
  readonly code: string;
  /** The words after the language on the fence: `run`, `no-run`, `multi-process`. */
  readonly words: readonly string[];
}

/** The JavaScript and TypeScript blocks of a page. */
export function examplesOfPage({ file, text }: SourceText): Example[] {
  return [...text.matchAll(/^```([jt]s)( [^\n]*)?\n([\s\S]*?)^```/gm)].map((match) => ({
    at: `${file}:${text.slice(0, match.index).split('\n').length}`,
    language: match[1] === 'js' ? 'js' : 'ts',
    code: match[3] ?? '',
    words: (match[2] ?? '').split(' ').filter((word) => word !== ''),
  }));
}

/** The `@example` blocks of a source file: the page that its doc comments make, without their stars. */
export function examplesOfSource({ file, text }: SourceText): Example[] {
  // Lines outside of doc comments become empty, so that line numbers hold.
  let inside = false;
  const lines = text.split('\n').map((line) => {
    if (/^\s*\/\*\*/.test(line)) inside = true;
    const kept = inside && /^\s*\*( |$)/.test(line) ? line.replace(/^\s*\* ?/, '') : '';
    if (line.includes('*/')) inside = false;
    return kept;
  });
  return examplesOfPage({ file, text: lines.join('\n') });
}

/** The examples to type-check. A `js` block without `run` may be a fragment, so it is left out. */
export function allExamples(): Example[] {
  const sources = packageFolders(root).flatMap((folder) => filesBelow(`${folder}/src`, ['.ts']));
  return [...pages().flatMap(examplesOfPage), ...sources.map(read).flatMap(examplesOfSource)].filter(
    ({ language, words }) => language === 'ts' || words.includes('run'),
  );
}

/** The pages that must open with a program that a reader can paste into an `.mjs` file. */
export const guides = (): SourceText[] =>
  pages().filter(({ file }) =>
    /^docs\/(guides\/(getting-started|keys|clients|implementing-ports)|operations\/backup|recipes\/.*)\.md$/.test(file),
  );

/** Checks that the first example of a guide is plain JavaScript that runs with only `coterie` installed. */
export function firstExampleFaults(guide: SourceText): string[] {
  const [first] = examplesOfPage(guide);
  if (first === undefined) return [`${guide.file} has no example`];
  const { at, language, words, code } = first;
  if (language !== 'js' || !words.includes('run')) return [`${at} is the first example, so its fence must be "js run"`];
  const faults = ts
    .preProcessFile(code)
    .importedFiles.filter(({ fileName }) => !/^(coterie($|\/)|node:)/.test(fileName))
    .map(({ fileName }) => `${at} imports ${fileName}, which installing coterie does not provide`);
  // Running the example would not reveal this on newer versions of Node.
  if (/^\s*(await )?using \w/m.test(code)) faults.push(`${at} has a using declaration, which Node 20 cannot parse`);
  return faults;
}

const options: ts.CompilerOptions = {
  ...ts.parseJsonConfigFileContent(
    ts.readConfigFile(path.join(root, 'tsconfig.base.json'), (file) => ts.sys.readFile(file)).config,
    ts.sys,
    root,
  ).options,
  allowJs: true,
  checkJs: true,
  // For the examples of NestJS.
  experimentalDecorators: true,
  composite: false,
  declaration: false,
  declarationMap: false,
  incremental: false,
  noEmit: true,
  noUnusedLocals: false,
  noUnusedParameters: false,
  moduleDetection: ts.ModuleDetectionKind.Force,
};

/** The compiler names files with forward slashes, also on Windows. */
const compilerRoot = root.replaceAll(path.sep, '/');

/** Where an example would live: beside the programs in examples/, which see what an application sees. */
const placeOf = ({ language }: Example, i: number): string =>
  path.posix.join(compilerRoot, 'examples', 'src', `documentation-example-${i}.${language}`);

// The programs below read the same files of the same packages, with equal options: each is parsed once.
const disk = ts.createCompilerHost(options, true);
const parsed = new Map<string, ts.SourceFile | undefined>();
function sourceFileOf(...args: Parameters<ts.CompilerHost['getSourceFile']>): ts.SourceFile | undefined {
  if (!parsed.has(args[0])) parsed.set(args[0], disk.getSourceFile(...args));
  return parsed.get(args[0]);
}

/** One program over the sources of all packages and these texts. */
function programOf(examples: readonly Example[], more: readonly string[]): ts.Program {
  const texts = new Map(examples.map((example, i) => [placeOf(example, i), example.code]));
  const host: ts.CompilerHost = {
    ...disk,
    fileExists: (file) => texts.has(file) || disk.fileExists(file),
    readFile: (file) => texts.get(file) ?? disk.readFile(file),
    getSourceFile: (file, languageOptions, ...rest) => {
      const text = texts.get(file);
      return text === undefined
        ? sourceFileOf(file, languageOptions, ...rest)
        : ts.createSourceFile(file, text, languageOptions, true);
    },
  };
  return ts.createProgram([...texts.keys(), ...more], options, host);
}

const textOf = (diagnostic: ts.Diagnostic): string => ts.flattenDiagnosticMessageText(diagnostic.messageText, ' ');

/** Diagnostics that ask for a type annotation, which plain JavaScript cannot have. */
const implicitAnyCodes = [7005, 7006, 7031, 7034];

/** What the compiler says of each example, as a module of its own, against the sources of the packages. */
export function exampleFaults(examples: readonly Example[]): string[] {
  const program = programOf(examples, []);
  return examples.flatMap((example, i) => {
    const { at, language } = example;
    const file = program.getSourceFile(placeOf(example, i));
    if (file === undefined) return [`${at} was not compiled`];
    const faults = [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)].filter(
      ({ code }) => language === 'ts' || !implicitAnyCodes.includes(code),
    );
    return faults.map((fault) => {
      const line = file.getLineAndCharacterOfPosition(fault.start ?? 0).line + 1;
      return `${at} (line ${line} of the example) ${textOf(fault)}`;
    });
  });
}

/** Exported names of the packages' entries without a word about them. */
export function undocumentedExports(): string[] {
  const entries = packageFolders(root)
    .flatMap((folder) => [`${folder}/src/index.ts`, `${folder}/src/testing/index.ts`])
    .filter(exists);
  const program = programOf(
    [],
    entries.map((entry) => path.posix.join(compilerRoot, entry)),
  );
  const checker = program.getTypeChecker();
  return entries.flatMap((entry) => {
    const file = program.getSourceFile(path.posix.join(compilerRoot, entry));
    const module_ = file === undefined ? undefined : checker.getSymbolAtLocation(file);
    // A file that exports nothing is no module, so it has no symbol.
    return (module_ === undefined ? [] : checker.getExportsOfModule(module_)).flatMap((name) => {
      const target = name.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(name) : name;
      const place = target.declarations?.[0]?.getSourceFile().fileName;
      // Names of other packages are documented there.
      if (place === undefined || !place.startsWith(path.posix.join(compilerRoot, path.posix.dirname(entry)))) return [];
      if (target.getDocumentationComment(checker).length > 0) return [];
      return [`${path.posix.relative(compilerRoot, place)} exports ${name.name} without a doc comment`];
    });
  });
}

// transpileModule knows no package.json, which tells nodenext what a module is.
const emitted: ts.CompilerOptions = {
  ...options,
  noEmit: false,
  module: ts.ModuleKind.ESNext,
  verbatimModuleSyntax: false,
};

/**
 * The examples that run alone: those marked `run` but not `multi-process`, and every `@example` of an index. JavaScript
 * runs unchanged; TypeScript is transpiled.
 */
export function runnableExamples(): { at: string; code: string }[] {
  return allExamples()
    .filter(({ words }) => !words.includes('multi-process'))
    .filter(({ at, words }) => words.includes('run') || (/\/index\.ts:\d+$/.test(at) && !words.includes('no-run')))
    .map(({ at, language, code }) => ({
      at,
      code: language === 'js' ? code : ts.transpileModule(code, { compilerOptions: emitted }).outputText,
    }));
}
