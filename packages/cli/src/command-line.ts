import { invalid } from '@coterie/errors';
import { closest, dashHint, excerpt, unknownOption } from './argument-errors.js';
import type { Action, CommandSpec, Request, Subcommands } from './command.js';
import { commandTable, findCommand } from './command-table.js';
import { commonOptions, takesValue, type OptionName, type Options } from './options.js';
import { checkArgumentText } from './text-encoding.js';

/** The arguments, split but not validated. */
export interface CommandLine {
  /** The first positional argument. */
  readonly command: string | undefined;
  /** The other positional arguments, including a subcommand. */
  readonly operands: readonly string[];
  /** The program that `lock` runs. Its arguments are not parsed. */
  readonly program: readonly string[];
  readonly options: readonly GivenOption[];
  /** All other arguments, if the command parses them itself. */
  readonly ownArguments?: readonly string[];
}

interface GivenOption {
  readonly name: string;
  /** As typed, with its dashes. */
  readonly rawName: string;
  readonly value: string | undefined;
  /** The value was given with '='. */
  readonly inline: boolean;
}

/** The names that similar tools use for our commands. */
const synonyms: Readonly<Record<string, readonly string[]>> = {
  put: ['set'],
  del: ['delete', 'rm'],
  range: ['ls', 'list', 'keys', 'scan'],
  subscribe: ['psubscribe'],
  txn: ['multi'],
  members: ['member'],
  transfer: ['move-leader'],
  status: ['endpoint', 'info'],
};

/**
 * Splits the arguments. `util.parseArgs` is unsuitable: it reads a value such as `-Dhttp.port=80` as a group of short
 * options, one of which is `-h`.
 */
export function parseCommandLine(args: readonly string[]): CommandLine {
  const positionals: string[] = [];
  const options: GivenOption[] = [];
  let program: readonly string[] = [];
  let optionsEnded = false;
  for (let at = 0; at < args.length; at++) {
    const arg = args[at]!;
    if (!optionsEnded && arg.startsWith('-') && arg !== '-' && arg !== '--') {
      const option = parseOption(arg);
      options.push(!option.inline && takesValue(option.name) ? { ...option, value: args[++at] } : option);
    } else if (positionals.length === 0 && findCommand(arg)?.ownOptions !== undefined) {
      const ownArguments = args.toSpliced(at, 1);
      const help = ownArguments.filter((each) => each === '-h' || each === '--help').map(parseOption);
      return { command: arg, operands: [], program, options: help, ownArguments };
    } else if (positionals[0] === 'lock' && positionals.length === 2) {
      program = args.slice(arg === '--' ? at + 1 : at);
      break;
    } else if (!optionsEnded && arg === '--') optionsEnded = true;
    else positionals.push(arg);
  }
  return { command: positionals[0], operands: positionals.slice(1), program, options };
}

function parseOption(arg: string): GivenOption {
  const [, name, value] = /^--([^=]+)(?:=(.*))?$/s.exec(arg) ?? [];
  if (name !== undefined) return { name, rawName: `--${name}`, value, inline: value !== undefined };
  return { name: arg === '-h' ? 'help' : arg, rawName: arg, value: undefined, inline: false };
}

/**
 * Selects the subcommand, and validates options and operands.
 *
 * @returns 'help' if the command's help page was requested
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkCommandLine(
  command: string,
  spec: CommandSpec,
  line: CommandLine,
): 'help' | { readonly action: Action; readonly request: Request } {
  const operands = 'subcommands' in spec ? line.operands.slice(1) : line.operands;
  const help = line.options.find(({ name }) => name === 'help');
  if (help !== undefined && help.value === undefined) {
    if (operands.length === 0) return 'help';
    // In `coterie put key "$value"`, the value may be `-h`. Exit code 0 would claim that it was stored.
    throw invalid(help.rawName, `cannot be combined with arguments; ${dashHint}`);
  }
  const [name, action] = 'subcommands' in spec ? subcommandOf(command, spec, line) : [command, spec];
  const known = [...(action.options ?? []), ...commonOptions(spec.offline)];
  const options = checkOptions(name, known, line.options);
  checkOperands(name, action, operands);
  const own = line.ownArguments === undefined ? {} : { ownArguments: line.ownArguments };
  return { action, request: { operands, program: line.program, options, ...own } };
}

function subcommandOf(
  command: string,
  { subcommands, defaultSubcommand }: Subcommands,
  { operands: [name = defaultSubcommand] }: CommandLine,
): readonly [string, Action] {
  const names = Object.keys(subcommands);
  if (name === undefined) throw invalid(command, `needs a subcommand: ${names.join(', ')}`);
  if (!names.includes(name)) throw invalid(command, `has no subcommand '${excerpt(name)}': use ${names.join(', ')}`);
  return [`${command} ${name}`, subcommands[name]!];
}

function checkOptions(command: string, known: readonly OptionName[], given: readonly GivenOption[]): Options {
  const options: Partial<Record<OptionName, string | boolean>> = {};
  for (const { name, rawName, value, inline } of given) {
    const option = known.find((each) => each === name);
    if (option === undefined) throw unknownOption(command, name, rawName, known);
    if (!takesValue(option)) {
      if (value !== undefined) throw invalid(rawName, 'takes no value');
      options[option] = true;
      continue;
    }
    if (value === undefined) throw invalid(rawName, 'needs a value');
    if (!inline && value.startsWith('-') && value !== '-')
      throw invalid(rawName, `needs a value; if it starts with a dash, write ${rawName}=${excerpt(value)}`);
    checkArgumentText(rawName, value);
    options[option] = value;
  }
  return options as Options;
}

function checkOperands(command: string, action: Action, operands: readonly string[]): void {
  for (const operand of operands) checkArgumentText(command, operand);
  const [min, max] = action.operands;
  if (operands.length >= min && operands.length <= max) return;
  const problem =
    operands.length < min ? 'is missing an argument' : `has an extra argument '${excerpt(operands[max]!)}'`;
  throw invalid(command, `${problem}; usage: ${action.usage.map((line) => `coterie ${line}`).join(', or ')}`);
}

/** The error for an unknown command, and the command that was probably meant. */
export function unknownCommand(given: string): { readonly error: Error; readonly suggestion: string | undefined } {
  const synonym = Object.keys(synonyms).find((command) => synonyms[command]!.includes(given));
  const suggestion = synonym ?? closest(given, [...Object.keys(commandTable), 'help']);
  const hint = suggestion === undefined ? '' : `: did you mean ${suggestion}?`;
  return { error: invalid(excerpt(given), `is not a command${hint}`), suggestion };
}
