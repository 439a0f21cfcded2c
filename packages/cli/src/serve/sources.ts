import { invalid } from '@coterie/errors';
import { closest, unknownOption } from '../argument-errors.js';
import { checkArgumentText } from '../text-encoding.js';
import { etcdFlags, sharedFlags, unsupported, unsupportedFlags } from './etcd-flags.js';
import { secretSettings, serveFlags, type FlagSpec } from './flags.js';
import { Settings, type Setting, type Source } from './settings.js';

type Variables = Readonly<Record<string, string | undefined>>;
type Warn = (message: string) => void;

const flags = new Map(Object.entries<Partial<FlagSpec>>({ ...serveFlags, ...etcdFlags }));

/**
 * Reads the settings from flags, variables and the configuration file, in this order of precedence.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT; ERR_TOO_LARGE for the file
 */
export async function readSettings(args: readonly string[], variables: Variables, warn: Warn): Promise<Settings> {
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
      throw unknownOption('serve', name, origin, [...flags.keys(), ...unsupportedFlags], '');
    // A negative number is a value, not the next option.
    const given = inline ?? (/^-(?!\d)/.test(args[at + 1] ?? '--') ? undefined : args[++at]);
    if (given === undefined && spec?.takes !== undefined) throw invalid(origin, 'needs a value');
    const value = given ?? 'true';
    checkArgumentText(origin, value);
    // An empty value is usually an unset shell variable. Its default could start a second cluster or an empty member.
    if (value === '' && Object.hasOwn(serveFlags, name)) throw invalid(origin, 'is empty');
    if (value === '') continue;
    const earlier = spec?.list === true ? source.get(name)?.value : undefined;
    source.set(name, { origin, value: typeof earlier === 'string' ? `${earlier},${value}` : value });
  }
  return source;
}

/** Other commands and Kubernetes also set variables with this prefix, so only a likely typo is reported. */
export function coterieVariables(variables: Variables, warn: Warn): Source {
  const known = [...Object.keys(serveFlags), ...secretSettings, 'listen-client-urls', 'advertise-client-urls'];
  const source = new Map<string, Setting>();
  for (const [name, setting] of withPrefix('COTERIE_', variables)) {
    if (known.includes(name)) source.set(name, setting);
    else {
      const meant = name === 'urls' ? undefined : closest(name, known);
      if (meant !== undefined)
        warn(`${setting.origin} is ignored: did you mean COTERIE_${meant.toUpperCase().replaceAll('-', '_')}?`);
    }
  }
  return source;
}

function etcdVariables(variables: Variables): Source {
  const known = (name: string): boolean =>
    Object.hasOwn(etcdFlags, name) || sharedFlags.includes(name) || unsupported(name) !== undefined;
  return new Map(withPrefix('ETCD_', variables).filter(([name]) => known(name)));
}

/** An empty variable counts as unset. An environment file with CRLF line endings leaves a `\r` in each value. */
function withPrefix(prefix: string, variables: Variables): (readonly [string, Setting])[] {
  return Object.entries(variables).flatMap(([origin, text = '']) => {
    const name = origin.slice(prefix.length).toLowerCase().replaceAll('_', '-');
    const value = text.trim();
    return origin.startsWith(prefix) && value !== '' ? [[name, { origin, value }] as const] : [];
  });
}
