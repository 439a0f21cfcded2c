/**
 * Under node:cluster, and so under PM2, a port that is not `exclusive` belongs to the primary, which distributes its
 * connections among all workers that asked for it. A member's clients would then reach other members or clusters.
 *
 * @type {import('eslint').Rule.RuleModule}
 */
export const exclusiveListen = {
  meta: { type: 'problem', schema: [], messages: { shared: 'pass { exclusive: true }, or workers share this port' } },
  create: (context) => ({
    'CallExpression[callee.property.name="listen"]': (/** @type {any} */ node) => {
      /** @type {import('typescript').Symbol | undefined} */
      const method = context.sourceCode.parserServices.getSymbolAtLocation?.(node.callee.property);
      if (!method?.declarations?.some((each) => each.getSourceFile().fileName.endsWith('/net.d.ts'))) return;
      const isExclusive = (/** @type {any} */ { key, value }) => key?.name === 'exclusive' && value.value === true;
      if (!node.arguments[0]?.properties?.some(isExclusive)) context.report({ node, messageId: 'shared' });
    },
  }),
};
