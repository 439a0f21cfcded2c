const quickProjects = ['shared', 'alone'];

/** Vitest's arguments for the tests that `npm test` runs. */
export const quick = quickProjects.map((name) => `--project=${name}`);

/**
 * Vitest's arguments for `npm test -- ARGS`. A filter narrows the quick tests, unless it matches only slower ones.
 *
 * @param {string} root
 * @param {string[]} args
 */
export async function testArguments(root, args) {
  if (args.every((arg) => /^-(?!-project)/.test(arg))) return [...quick, ...args];
  // Imported late, because this script also installs it.
  const { createVitest, parseCLI } = await import('vitest/node');
  const { filter, options } = parseCLI(['vitest', 'run', ...args]);
  if (options.project !== undefined) return args;
  const environment = { ...process.env };
  const vitest = await createVitest('test', { root, watch: false, project: quickProjects });
  try {
    const matches = await Promise.all(filter.map((each) => vitest.globTestSpecifications([each.replace(/:\d+$/, '')])));
    if (matches.every((files) => files.length > 0)) return [...quick, ...args];
    // All projects are needed now, so the other filters are replaced by their quick files.
    return args.flatMap((arg) => {
      const files = /:\d+$/.test(arg) ? [] : (matches[filter.indexOf(arg)] ?? []);
      return files.length > 0 ? files.map(({ moduleId }) => moduleId) : arg;
    });
  } finally {
    await vitest.close();
    // Vite sets variables such as NODE_ENV, which the tests would inherit.
    for (const name of Object.keys(process.env)) if (!(name in environment)) delete process.env[name];
  }
}
