const replacement = new URL('./coterie.mjs', import.meta.url).href;

/** @type {import('node:module').ResolveHook} */
export const resolve = (specifier, context, next) =>
  next(specifier === 'coterie' && context.parentURL !== replacement ? replacement : specifier, context);
