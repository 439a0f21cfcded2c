import fs from 'node:fs';
import path from 'node:path';
import ts from 'typescript';

/** @typedef {Record<string, Record<string, readonly string[]>>} ExportedNames by import path and name: the members */

/** @param {string} modules a `node_modules` @returns {string[]} the packages of ours in it */
export function packagesIn(modules) {
  const scoped = fs.readdirSync(path.join(modules, '@coterie')).map((name) => `@coterie/${name}`);
  return [...scoped, 'coterie'].filter((name) => {
    const manifest = JSON.parse(fs.readFileSync(path.join(modules, name, 'package.json'), 'utf8'));
    return manifest.exports !== undefined && name !== '@coterie/test-support';
  });
}

/**
 * Where an entry has its declarations: beside the code unless it says so.
 *
 * @param {string | Record<string, string>} target of the `exports` of a package
 */
export const typesOf = (target) => (typeof target === 'string' ? target.replace(/\.js$/, '.d.ts') : target['types']);

/** @param {string} modules @returns {Map<string, string>} the file of declarations of each import path */
export function declarationsIn(modules) {
  /** @type {Map<string, string>} */
  const found = new Map();
  for (const name of packagesIn(modules)) {
    const folder = path.join(modules, name);
    const { exports } = JSON.parse(fs.readFileSync(path.join(folder, 'package.json'), 'utf8'));
    for (const [entry, target] of Object.entries(exports)) {
      const file = path.join(folder, typesOf(target) ?? '');
      if (/\.d\.ts$/.test(file) && fs.existsSync(file)) found.set(name + entry.slice(1), file);
    }
  }
  return found;
}

/**
 * All names that the packages in a `node_modules` export, with what can be done with them:
 *
 * - `()` it is called, `new()` constructed, `<n>` named with n types;
 * - `.open()`, `.x` its own methods and properties, where it is a value;
 * - `put()`, `name` those of what it types, and the texts that a union of texts allows.
 *
 * Members that the language gives to every array or function are left out.
 *
 * @param {string} modules
 * @returns {ExportedNames}
 */
export function exportedNames(modules) {
  const files = declarationsIn(modules);
  const program = ts.createProgram([...files.values()], {
    module: ts.ModuleKind.NodeNext,
    moduleResolution: ts.ModuleResolutionKind.NodeNext,
    target: ts.ScriptTarget.ES2023,
    skipLibCheck: true,
    types: ['node'],
    typeRoots: [path.join(modules, '@types')],
  });
  const checker = program.getTypeChecker();
  /** @type {ExportedNames} */
  const all = {};
  for (const [entry, file] of files) {
    const source = program.getSourceFile(file);
    const symbol = source && checker.getSymbolAtLocation(source);
    if (symbol === undefined) throw new Error(`${entry}: ${file} is no module`);
    const names = checker.getExportsOfModule(symbol).map((exported) => {
      const aliased = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      return /** @type {const} */ ([exported.name, membersOf(aliased, checker, program)]);
    });
    all[entry] = Object.fromEntries(names.sort(([a], [b]) => (a < b ? -1 : 1)));
  }
  return all;
}

/** @param {ts.Symbol} symbol @param {ts.TypeChecker} checker @param {ts.Program} program */
function membersOf(symbol, checker, program) {
  /** @type {Set<string>} */
  const found = new Set();
  const add = (/** @type {ts.Type} */ type, /** @type {string} */ prefix) => {
    for (const property of checker.getPropertiesOfType(type)) {
      if (isForeign(property, program) || /^(#|__|prototype$)/.test(property.name)) continue;
      if ((property.declarations ?? []).some(isPrivate)) continue;
      const called = checker.getNonNullableType(checker.getTypeOfSymbol(property)).getCallSignatures().length > 0;
      found.add(`${prefix}${property.name}${called ? '()' : ''}`);
    }
  };
  if (symbol.flags & ts.SymbolFlags.Value) {
    const type = checker.getTypeOfSymbol(symbol);
    if (type.getCallSignatures().length > 0) found.add('()');
    if (type.getConstructSignatures().some((signature) => !isPrivate(signature.declaration))) found.add('new()');
    add(type, '.');
  }
  if (symbol.flags & ts.SymbolFlags.Type) {
    const type = checker.getDeclaredTypeOfSymbol(symbol);
    const needed = typeParametersOf(symbol).filter((parameter) => parameter.default === undefined).length;
    if (needed > 0) found.add(`<${needed}>`);
    for (const each of type.isUnion() ? type.types : [type]) {
      if (each.isStringLiteral()) found.add(`'${each.value}'`);
      else add(each, '');
    }
  }
  return [...found].sort();
}

/** Not declared by us. @param {ts.Symbol} property @param {ts.Program} program */
const isForeign = (property, program) =>
  (property.declarations ?? []).some((node) => {
    const file = node.getSourceFile();
    return program.isSourceFileDefaultLibrary(file) || /[\\/]@types[\\/]/.test(file.fileName);
  });

/** @param {ts.Declaration | undefined} node */
const isPrivate = (node) => node !== undefined && (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private) !== 0;

/** @param {ts.Symbol} symbol @returns {readonly ts.TypeParameterDeclaration[]} */
function typeParametersOf(symbol) {
  for (const node of symbol.declarations ?? []) {
    if (ts.isInterfaceDeclaration(node) || ts.isClassDeclaration(node) || ts.isTypeAliasDeclaration(node))
      return node.typeParameters ?? [];
  }
  return [];
}

/** @param {ExportedNames} was @param {ExportedNames} now @returns {string[]} what is there no more */
export function goneNames(was, now) {
  return Object.entries(was).flatMap(([entry, names]) =>
    Object.entries(names).flatMap(([name, members]) => {
      const present = now[entry]?.[name];
      if (present === undefined) return [`${entry}: ${name}`];
      return members.filter((member) => !present.includes(member)).map((member) => `${entry}: ${name}.${member}`);
    }),
  );
}
