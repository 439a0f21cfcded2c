/** @typedef {import('./mutants.mjs').Mutant} Mutant */

/**
 * What a mutant takes the place of: an exported function, or a method or getter of an exported class.
 *
 * @param {Mutant} mutant
 * @param {Readonly<Record<string, any>>} module what its module exports
 * @returns {Function}
 * @throws Error when it does not exist
 */
export function originalOf({ name, place: [file, path] }, module) {
  const [exported = '', method] = path.split('.');
  const found = method === undefined ? module[exported] : propertyOf(module[exported], method);
  const original = found?.get ?? found?.value ?? found;
  if (typeof original === 'function') return original;
  throw new Error(`the mutant '${name}' has lost its place: ${file} exports no ${path}`);
}

/** One entry for each module that a mutant changes. @param {Mutant} mutant @returns {Mutant[]} */
export function changesOf(mutant) {
  return mutant.also === undefined ? [mutant] : [mutant, { ...mutant, ...mutant.also }];
}

/** @param {Function | undefined} type @param {string} method */
const propertyOf = (type, method) => Object.getOwnPropertyDescriptor(type?.prototype ?? {}, method);

/** The export with the mutant in it. @param {Mutant} mutant @param {Readonly<Record<string, any>>} module */
export function brokenExport(mutant, module) {
  const broken = mutant.broken(originalOf(mutant, module));
  const [exported = '', method] = mutant.place[1].split('.');
  if (method === undefined) return broken;
  const { prototype } = module[exported];
  const kind = propertyOf(module[exported], method)?.get === undefined ? 'value' : 'get';
  Object.defineProperty(prototype, method, { configurable: true, [kind]: broken });
  return module[exported];
}
