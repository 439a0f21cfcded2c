import { invalid } from '@coterie/errors';
import { closest, unknownOption } from '../argument-errors.js';
import { checkArgumentText } from '../text-encoding.js';
import { etcdFlags, sharedFlags, unsupported, unsupportedFlags } from './etcd-flags.js';
import { secretSettings, serveFlags, type FlagSpec } from './flags.js';
import { refuseLostProtection } from './protections.js';
import { noValue, Settings, type Setting, type Source } from './settings.js';

type Variables = Readonly<Record<string, string | undefined>>;
type Warn = (message: string) => void;

const flags = new Map(Object.entries<Partial<FlagSpec>>({ ...serveFlags, ...etcdFlags }));

/**
 * Reads the settings from flags, variables and the configuration file, in this order of precedence.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT; ERR_TOO_LARGE for the file
 */
export async function readSettings(args: readonly string[], variables: Variables, warn: Warn): Promise<Settings> {
  const settings = await allSources(args, variables, warn);
  refuseLostProtection(settings);
  return settings;
}

async function allSources(args: readonly string[], variables: Variables, warn: Warn): Promise<Settings> {
  const own = [parseFlags(args), coterieVariables(variables, warn)];
  const ownFile = await fileOf(new Settings(own), warn);
  // A member that is configured in Coterie's terms may run where ETCD_* variables are meant for another program.
  if (hasOwnAddresses(new Settings([...own, ...ownFile]))) return new Settings([...own, ...ownFile]);
  const sources = [...own, etcdVariables(variables)];
  return new Settings([...sources, ...(ownFile.length > 0 ? ownFile : await fileOf(new Settings(sources), warn))]);
}

/** Whether the member's addresses come from Coterie's flags, and not from etcd's. */
export function hasOwnAddresses(settings: Settings): boolean {
  return settings.has('listen', 'advertise', 'peers', 'join', 'dns');
}

/** The configuration file that these settings name, as a list of at most one source. */
export async function fileOf(settings: Settings, warn: Warn): Promise<readonly Source[]> {
  const name = settings.first('config', 'config-file');
  if (name === undefined) return [];
  const { readConfigFile } = await import('./config-file.js');
  return [await readConfigFile(settings.origin(name), settings.text(name)!, warn)];
}

/** Also accepts Go's syntax, which etcd commands use: `-name a` and `--client-cert-auth=false`. */
function parseFlags(args: readonly string[]): Source {
  const source = new Map<string, Setting>();
  for (let at = 0; at < args.length; at++) {
    const [, name, inline] = /^--?([^=]+)(?:=(.*))?$/s.exec(args[at]!) ?? [];
    if (name === undefined) {
      const place = at === 0 ? '' : ` (argument ${at + 1} has no option before it)`;
      throw invalid('serve', `takes only options${place}: pass a file with --config, and separate a list with commas`);
    }
    const origin = `--${name}`;
    const spec = flags.get(name);
    if (spec === undefined && unsupported(name) === undefined)
      throw unknownOption('serve', name, origin, [...flags.keys(), ...unsupportedFlags], '; see --help');
    // A negative number is a value, not the next option.
    const given = inline ?? (/^-(?!\d)/.test(args[at + 1] ?? '--') ? undefined : args[++at]);
    if (given === undefined && spec?.takes !== undefined) throw invalid(origin, 'needs a value');
    const value = given ?? 'true';
    checkArgumentText(origin, value);
    // An empty value is usually an unset shell variable. Its default could start a second cluster or an empty member.
    if (value.trim() === '') {
      if (Object.hasOwn(serveFlags, name)) throw invalid(origin, 'is empty: give it a value, or remove it');
      if (!source.has(name)) source.set(name, { origin, value, problem: noValue });
      continue;
    }
    const earlier = spec?.list === true ? source.get(name)?.value : undefined;
    source.set(name, { origin, value: typeof earlier === 'string' ? `${earlier},${value}` : value });
  }
  return source;
}

/** Other commands and Kubernetes also set variables with this prefix, so only a likely typo is reported. */
export function coterieVariables(variables: Variables, warn: Warn): Source {
  const known = [...Object.keys(serveFlags), ...secretSettings, 'listen-client-urls', 'advertise-client-urls'];
  const source = new Map<string, Setting>();
  for (const { name, setting, hasPrefix } of variablesOf('COTERIE', variables)) {
    // COTERIE_URLS belongs to the other commands.
    const meant = meantBy(name, [...known, 'urls']);
    if (meant === undefined || meant === 'urls') continue;
    if (hasPrefix && name === meant) {
      add(source, name, setting);
      continue;
    }
    const typo = misspelt(setting, 'COTERIE', meant);
    if (setting.value !== '') warn(`${setting.origin} is ignored: did you mean ${variableName('COTERIE', meant)}?`);
    add(source, meant, typo);
  }
  return source;
}

/** As in etcd, an empty variable is unset. Only a CA is too important for that, and for ignoring a typo. */
function etcdVariables(variables: Variables): Source {
  const source = new Map<string, Setting>();
  for (const { name, setting, hasPrefix } of variablesOf('ETCD', variables)) {
    const isKnown = Object.hasOwn(etcdFlags, name) || sharedFlags.includes(name) || unsupported(name) !== undefined;
    // `meantBy` also completes a beginning, but ETCD_PEER is no attempt to name a CA.
    const ca = name.includes('ca') ? meantBy(name, ['trusted-ca-file', 'peer-trusted-ca-file']) : undefined;
    if (hasPrefix && isKnown) {
      if (setting.value !== '' || ca !== undefined) add(source, name, setting);
    } else if (ca !== undefined) add(source, ca, misspelt(setting, 'ETCD', ca));
  }
  return source;
}

/** A variable whose prefix may be misspelt. */
interface Variable {
  /** The rest of its name, as a flag. */
  readonly name: string;
  readonly setting: Setting;
  readonly hasPrefix: boolean;
}

function variablesOf(prefix: string, variables: Variables): Variable[] {
  return Object.entries(variables).flatMap(([origin, text]) => {
    const [first = '', ...words] = origin
      .replace(new RegExp(`^${prefix}(?=[A-Z])`), '$&_')
      .toLowerCase()
      .split(/[_-]/);
    const name = words.join('-');
    if (text === undefined || closest(first, [prefix.toLowerCase()]) === undefined) return [];
    // An environment file with CRLF line endings leaves a `\r` in each value.
    const value = text.trim();
    const setting = value === '' ? { origin, value, problem: noValue } : { origin, value };
    return [{ name, setting, hasPrefix: origin.startsWith(`${prefix}_`) }];
  });
}

/** The setting that this name is, or is close to. */
function meantBy(name: string, known: readonly string[]): string | undefined {
  const letters = (text: string): string => text.replaceAll('-', '');
  return known.find((each) => letters(each) === letters(name)) ?? closest(name, known);
}

const variableName = (prefix: string, name: string): string => `${prefix}_${name.toUpperCase().replaceAll('-', '_')}`;

function misspelt(setting: Setting, prefix: string, meant: string): Setting {
  return { ...setting, problem: `is not a setting: did you mean ${variableName(prefix, meant)}? If not, unset it` };
}

/** A typo does not hide the variable that is spelt correctly. */
function add(source: Map<string, Setting>, name: string, setting: Setting): void {
  if (setting.problem === undefined || !source.has(name)) source.set(name, setting);
}
