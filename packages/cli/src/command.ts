import type { Client } from '@coterie/client';
import type { Kv } from '@coterie/kv';
import type { OptionName, Options } from './options.js';
import type { Output } from './output.js';

/** The parsed and validated arguments. */
export interface Request {
  /** The positional arguments after the command and its subcommand. */
  readonly operands: readonly string[];
  /** The program that `lock` runs, with its arguments. */
  readonly program: readonly string[];
  readonly options: Options;
  /** The unparsed arguments of a command that has `ownOptions`. */
  readonly ownArguments?: readonly string[];
}

/** What a command's implementation receives. */
export interface Call extends Request {
  readonly out: Output;
  /** The path of this program. */
  readonly script: string;
  /** Call it after validating all input. The connection is closed automatically. @throws CoterieError as `connect` */
  readonly connect: (keepAliveMs?: number) => Promise<Connection>;
}

/** A connection that lasts until the command ends. */
export interface Connection {
  readonly client: Client;
  /** The same store with binary keys and values, because a shell has no encoding. */
  readonly kv: Kv<Uint8Array, Uint8Array>;
}

/** The implementation of a command or subcommand. @returns the exit code, or nothing for success */
export type Command = (call: Call) => Promise<number> | Promise<void>;

/** The syntax and implementation of a command or subcommand. */
export interface Action {
  /** Synopses, without the leading `coterie`. */
  readonly usage: readonly string[];
  /** Accepted in addition to the connection options. */
  readonly options?: readonly OptionName[];
  /** The number of positional arguments. */
  readonly operands: readonly [min: number, max: number];
  /** Imports the implementation on demand: loading a peer's native modules takes longer than a whole `put`. */
  readonly load: () => Promise<Command>;
}

/** An entry of the command table: help texts, and either one action or one for each subcommand. */
export type CommandSpec = {
  /** One line for the overview. */
  readonly summary: string;
  readonly description?: string;
  /** The overview shows the first one. */
  readonly examples: readonly [string, ...string[]];
  /** Needs no running cluster, and takes no connection options. */
  readonly offline?: true;
  /** Replaces the help of options that have another meaning in this command. */
  readonly optionHelp?: Readonly<Partial<Record<OptionName, string>>>;
  /** Set if the command parses its options itself. @returns their help text */
  readonly ownOptions?: () => string;
} & (Action | Subcommands);

/** The actions of a command by their names. */
export interface Subcommands {
  readonly subcommands: Readonly<Record<string, Action>>;
  /** Runs if no subcommand is named. */
  readonly defaultSubcommand?: string;
}
