import { standAlonePackages } from '../install/workspace.mjs';

/** These entry points serve Coterie's other packages, and promise nothing. */
const internal = /\/(parts|layout|runtime|local)$/;

/**
 * The names in the packages that users install, as `import path: name`.
 *
 * @param {import('@coterie/test-support/exported-names').ExportedNames} all
 * @returns {string[]}
 */
export function publicNames(all) {
  const installed = ['coterie', ...standAlonePackages().map(({ name }) => name)];
  return Object.entries(all)
    .filter(([entry]) => installed.some((name) => `${entry}/`.startsWith(`${name}/`)) && !internal.test(entry))
    .flatMap(([entry, names]) => Object.keys(names).map((name) => `${entry}: ${name}`));
}
