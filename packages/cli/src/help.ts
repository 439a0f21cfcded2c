import type { CommandSpec } from './command.js';
import { commandTable } from './command-table.js';
import { commonOptions, describeOptions } from './options.js';

/** All commands, with one example each. */
export function overview(): string {
  const rows = (offline: true | undefined): string =>
    Object.values(commandTable)
      .filter((spec) => spec.offline === offline)
      .map(({ examples, summary }) => `  ${examples[0].padEnd(42)}  ${summary}\n`)
      .join('');
  return `Usage: coterie COMMAND [OPTIONS]
       coterie help COMMAND
       coterie --version

Commands for a running cluster
${rows(undefined)}
Commands that need no running cluster
${rows(true)}
Options for a running cluster
${describeOptions(commonOptions())}
Exit codes
  0  success
  1  not found, or a comparison failed
  2  invalid arguments or input
  3  denied: authentication, permission or quota
  4  cluster unavailable, lock lost, or outcome unknown
`;
}

/** The help page of one command, including its subcommands. */
export function helpPage(spec: CommandSpec): string {
  const { summary, description, examples, offline } = spec;
  const actions = 'subcommands' in spec ? Object.values(spec.subcommands) : [spec];
  const usage = actions.flatMap((action) => action.usage.map((line) => `coterie ${line}\n`));
  const options = new Set([...actions.flatMap((action) => action.options ?? []), ...commonOptions(offline)]);
  return `${usage.join('')}    ${summary}

${description === undefined ? '' : `${description}\n\n`}Examples
${examples.map((example) => `  ${example}\n`).join('')}
Options
${spec.ownOptions?.() ?? describeOptions([...options], spec.optionHelp)}`;
}
