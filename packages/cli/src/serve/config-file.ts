import { CoterieError, invalid } from '@coterie/errors';
import { isPlainObject } from '@coterie/kv';
import { configFileLimits, parseConfig, type ParsedConfig } from '@coterie/recipes';
import { closest } from '../argument-errors.js';
import { readInputFile } from '../input.js';
import { etcdFlags, sharedFlags, unsupported } from './etcd-flags.js';
import { camelCase, fileSettings, secretSettings, serveFlags } from './flags.js';
import { noValue, type Setting, type Source } from './settings.js';

/** Maps the keys of an object in the file to settings. */
type Keys = ReadonlyMap<string, string>;

const keys = (names: readonly string[], renamed: Readonly<Record<string, string>> = {}): Keys =>
  new Map([...names.map((name) => [name, name] as const), ...Object.entries(renamed)]);

const etcdSecurity = ['cert-file', 'key-file', 'client-cert-auth', 'trusted-ca-file', 'auto-tls'];
const settings = [...Object.keys({ ...serveFlags, ...etcdFlags }), ...secretSettings, ...fileSettings];
const topLevel = keys(
  settings.filter((name) => !name.startsWith('config')),
  {
    'election-timeout-ms': 'election-timeout',
    'heartbeat-ms': 'heartbeat-interval',
    'client-transport-security': 'client-security',
    'peer-transport-security': 'peer-security',
  },
);

/** Objects that group settings, as in the options of `openPeer` and in etcd's configuration file. */
const sections: Readonly<Record<string, Keys>> = {
  cluster: keys(
    ['secret', 'secret-file', 'peers', 'join', 'dns', 'expect', 'dns-servers', 'learner', 'insecure', 'lenient'],
    { id: 'cluster' },
  ),
  tls: keys(['cert-file', 'key-file', 'ca-file']),
  'client-security': keys(etcdSecurity, { 'allowed-hostname': 'client-cert-allowed-hostname' }),
  'peer-security': keys([], {
    ...Object.fromEntries(etcdSecurity.map((name) => [name, `peer-${name}`])),
    'allowed-cn': 'peer-cert-allowed-cn',
    'allowed-hostname': 'peer-cert-allowed-hostname',
  }),
};
const listenKeys = keys(['host', 'port', 'tls', 'origins']);

/**
 * Reads a JSON or YAML file. A key is a flag's name, as `dataDir` or as `data-dir`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, also for an unknown key; ERR_TOO_LARGE
 */
export async function readConfigFile(argument: string, path: string, warn: (message: string) => void): Promise<Source> {
  const { items, warnings } = await parse(argument, path);
  for (const { line, message } of warnings) warn(`${path}, line ${line}: ${message}`);
  const source = new Map<string, Setting>();
  const empty = new Map<string, Setting>();
  const isOfEtcd = Object.keys(items).some((key) => Object.hasOwn(etcdFlags, key));
  const visit = (object: Readonly<Record<string, unknown>>, known: Keys, prefix: string): void => {
    for (const [key, value] of Object.entries(object)) {
      // In YAML, `secret:VALUE` without a space is one key.
      const origin = `${prefix}${key.replace(/[:=].*/s, ':…')} in ${path}`;
      const name = settingOf(key, known, origin);
      if (isEmpty(name, value)) {
        // A template that lost one of these must not start an unsecured member or a second cluster.
        if (/secret|clients|peers|join|^(dns|cluster|name)$/.test(name)) throw invalid(origin, noValue);
        // etcd's sample file leaves most keys empty, including `data-dir` and `cert-file`.
        if (!(isOfEtcd && sharedFlags.includes(key))) empty.set(name, { origin, value, problem: noValue });
      } else if (name === 'listen' && isPlainObject(value)) {
        const { host = '127.0.0.1', port, ...rest } = value;
        visit(rest, listenKeys, `${key}.`);
        if (typeof host !== 'string' || (typeof port !== 'number' && typeof port !== 'string'))
          throw invalid(origin, 'must be HOST:PORT, or an object with host and port');
        visit({ [key]: `${host.includes(':') ? `[${host}]` : host}:${port}` }, known, prefix);
      } else if (Object.hasOwn(sections, name) && isPlainObject(value))
        visit(value, sections[name]!, `${prefix}${key}.`);
      else if (Object.hasOwn(sections, name) && name !== 'cluster' && name !== 'tls')
        throw invalid(origin, 'must be an object');
      else if (source.has(name)) throw invalid(origin, `repeats ${source.get(name)!.origin}`);
      else source.set(name, { origin, value });
    }
  };
  visit(items, topLevel, '');
  return new Map([...empty, ...source]);
}

function isEmpty(name: string, value: unknown): boolean {
  if (name === 'tls' && isPlainObject(value)) return Object.keys(value).length === 0;
  return value === null || (typeof value === 'string' && value.trim() === '');
}

function settingOf(key: string, known: Keys, origin: string): string {
  const dashed = key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  const name = known.get(dashed) ?? (unsupported(dashed) === undefined ? undefined : dashed);
  if (name !== undefined) return name;
  const spelled = [...known.keys()].map((each) => (key.includes('-') ? each : camelCase(each)));
  const meant = closest(key, spelled) ?? closest(camelCase(key.toLowerCase().replaceAll('_', '-')), spelled);
  const others = known === topLevel ? ': use the name of a flag' : `: use ${spelled.join(', ')}`;
  throw invalid(origin, `is not a setting${meant === undefined ? others : `: did you mean ${meant}?`}`);
}

/** A file with any other name, such as a pipe, is read as YAML, which includes JSON. */
async function parse(argument: string, path: string): Promise<ParsedConfig> {
  const bytes = await readInputFile(argument, path, { bytes: configFileLimits.bytes, of: 'a configuration file' });
  try {
    return await parseConfig(bytes, /\.json$/i.test(path) ? 'json' : 'yaml');
  } catch (error) {
    throw error instanceof CoterieError ? invalid(argument, `${path}, ${error.message}`, error) : error;
  }
}
