import path from 'node:path';
import { fileURLToPath } from 'node:url';

const source = fileURLToPath(new URL('../../packages/peer/src', import.meta.url));

/** The folders of `packages/peer/src`, lowest first. ARCHITECTURE.md describes them. */
export const layers = [
  'api',
  'options',
  'data-dir',
  'network',
  'replica',
  'membership',
  'autopilot',
  'discovery',
  'integrity',
  'metrics',
  'lifecycle',
  'calls',
  'clients',
  'assembly',
  'thread',
  'offline',
  'signals',
  'monitoring',
];

/** @param {string} file @returns {string | undefined} its folder; undefined for the entry points above all layers */
function layerOf(file) {
  const [first, ...rest] = path.relative(source, file).split(path.sep);
  return rest.length === 0 ? undefined : first;
}

/**
 * A file of `peer` may import only from its own layer and lower ones. Type imports count too.
 *
 * @type {import('eslint').Rule.RuleModule}
 */
export const peerLayers = {
  meta: {
    type: 'problem',
    schema: [],
    messages: {
      unlisted: 'the folder {{ from }}/ is not listed in scripts/lint/peer-layers.mjs',
      upward: '{{ from }}/ must not import {{ specifier }} from a higher layer: move it down, or pass it in',
    },
  },
  create(context) {
    const from = layerOf(context.filename);
    if (from === undefined) return {};
    if (!layers.includes(from))
      return { Program: (node) => context.report({ node, messageId: 'unlisted', data: { from } }) };
    const allowed = layers.slice(0, layers.indexOf(from) + 1);
    const check = (/** @type {any} */ node) => {
      const specifier = node.source?.value ?? node.argument?.literal?.value;
      if (typeof specifier !== 'string' || !specifier.startsWith('.')) return;
      const to = layerOf(path.resolve(path.dirname(context.filename), specifier));
      if (to === undefined || !allowed.includes(to))
        context.report({ node, messageId: 'upward', data: { from, specifier } });
    };
    return {
      'ImportDeclaration, ExportNamedDeclaration, ExportAllDeclaration, ImportExpression, TSImportType': check,
    };
  },
};
