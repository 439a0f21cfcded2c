import fs from 'node:fs';
import ts from 'typescript';

const mvcc = '@coterie/mvcc';

/** Maps each name that mvcc's entry file lists to the package entry that defines it. */
function readOwners() {
  const text = fs.readFileSync(new URL('../../packages/mvcc/src/index.ts', import.meta.url), 'utf8');
  /** @type {Map<string, string>} */
  const owners = new Map();
  for (const statement of ts.createSourceFile('index.ts', text, ts.ScriptTarget.Latest).statements) {
    if (!ts.isExportDeclaration(statement)) continue;
    const { exportClause: names, moduleSpecifier: from } = statement;
    if (names === undefined || !ts.isNamedExports(names) || from === undefined || !ts.isStringLiteral(from)) continue;
    for (const { name } of names.elements) owners.set(name.text, from.text.startsWith('.') ? mvcc : from.text);
  }
  return owners;
}

const owners = readOwners();

/**
 * `@coterie/mvcc` re-exports names of the packages below it, because users install only that package. Inside
 * the project, such imports hide which package a file depends on.
 *
 * @type {import('eslint').Rule.RuleModule}
 */
export const importFromOwner = {
  meta: { type: 'problem', schema: [], messages: { owner: `import {{ name }} from {{ owner }}, not from ${mvcc}` } },
  create(context) {
    /** @param {any} node @param {string} name */
    const check = (node, name) => {
      const owner = owners.get(name) ?? mvcc;
      if (owner !== mvcc) context.report({ node, messageId: 'owner', data: { name, owner } });
    };
    return {
      [`ImportDeclaration[source.value="${mvcc}"] > ImportSpecifier`]: (/** @type {any} */ node) =>
        check(node, node.imported.name),
      [`ExportNamedDeclaration[source.value="${mvcc}"] > ExportSpecifier`]: (/** @type {any} */ node) =>
        check(node, node.local.name),
      TSImportType: (/** @type {any} */ node) => {
        const source = node.source?.value ?? node.argument?.literal?.value;
        if (source === mvcc && node.qualifier?.name !== undefined) check(node, node.qualifier.name);
      },
    };
  },
};
