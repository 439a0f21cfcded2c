// Module hooks (node:module `register`): some modules are served from other source than that on disk.

/** The source by URL. @type {Record<string, string>} */
let changed = {};

/** @param {Record<string, string>} data */
export function initialize(data) {
  changed = data;
}

/** @type {import('node:module').LoadHook} */
export async function load(url, context, nextLoad) {
  const source = changed[url];
  return source === undefined ? nextLoad(url, context) : { format: 'module', source, shortCircuit: true };
}
