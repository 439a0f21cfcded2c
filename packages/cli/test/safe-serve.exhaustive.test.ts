// Every setting of `coterie serve` on which security or durability depends, as a flag, a variable and a key of the
// file, and there as unset, empty, blank and misspelt. Each start is refused, or is as safe as the complete one.
import { freePorts } from '@coterie/examples/free-ports';
import { openPeer } from '@coterie/peer';
import { temporaryDirectory, temporaryPaths } from '@coterie/test-support/temporary-paths';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { backupPlanOf } from '../src/serve/backups.js';
import { camelCase } from '../src/serve/flags.js';
import { planOf, type Plan } from '../src/serve/plan.js';
import { readSettings } from '../src/serve/sources.js';
import {
  acceptsAnyone,
  certificateFiles,
  clusterId,
  faultOfRefusal,
} from '../../coterie/test/surface/safe-starts/checks.js';
import {
  accountSecret,
  emptyValues,
  mistakesAt,
  secret,
  secretAt,
  showsSecret,
  type Options,
} from '../../coterie/test/surface/safe-starts/mistakes.js';

const fresh = temporaryPaths();
const inputs = temporaryDirectory();
const silent = { debug: String, info: String, warn: String, error: String };
const ageKey = 'age1pkr2smetsptg9pr8ayzjh72mxtu0fa408nc38wrs5mtmwphwqdrsw0h6kf';
const { certFile, keyFile, caFile } = certificateFiles;

let files = 0;
function saved(content: string, extension = ''): string {
  const file = path.join(inputs, `${files++}${extension}`);
  fs.writeFileSync(file, content);
  return file;
}

interface Command {
  readonly args: readonly string[];
  readonly variables?: Options;
}

/** What `serve` does before it opens the member. */
async function planned({ args, variables = {} }: Command): Promise<Plan & { backups: unknown }> {
  const settings = await readSettings(args, variables as Record<string, string>, String);
  const backups = await backupPlanOf(settings);
  const plan = await planOf(settings, silent);
  return { ...plan, backups: backups && { to: settings.text('backup-to'), encrypts: backups.encrypt !== undefined } };
}

const flagsOf = (settings: Options): string[] =>
  Object.entries(settings).flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, value as string]));
const variableOf = (prefix: string) => (name: string) => prefix + name.toUpperCase().replaceAll('-', '_');
const yamlOf = (settings: Options): string =>
  Object.entries(settings)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => `${key}:${value === null ? '' : ` ${JSON.stringify(value)}`}\n`)
    .join('');
const inFile = (text: string, extension: string): Command => ({ args: ['--config', saved(text, extension)] });

/** A way to pass settings. */
interface Source {
  readonly title: string;
  readonly spell: (name: string) => string;
  readonly command: (settings: Options) => Command;
  readonly empties?: readonly unknown[];
}

const flags: Source = { title: 'flags', spell: String, command: (settings) => ({ args: flagsOf(settings) }) };
const variables = (prefix: string): Source => ({
  title: `${prefix}* variables`,
  spell: variableOf(prefix),
  command: (settings) => ({ args: [], variables: settings }),
});
const file = (title: string, spell: Source['spell'], command: Source['command']): Source => ({
  title,
  spell,
  command,
  empties: emptyValues,
});
const json = file('a JSON file', camelCase, (settings) => inFile(JSON.stringify(settings), '.json'));
const yaml = file('a YAML file', String, (settings) => inFile(yamlOf(settings), '.yaml'));
const savedOnWindows = file('a YAML file with a BOM and CRLF', camelCase, (settings) =>
  inFile(`\ufeff${yamlOf(settings).replaceAll('\n', '\r\n')}\r\n`, '.yaml'),
);
const ofFile = [json, yaml, savedOnWindows];
const withoutFlags = [variables('COTERIE_'), ...ofFile];
const all = [flags, ...withoutFlags];

interface SetUp {
  readonly title: string;
  readonly sources: readonly Source[];
  readonly settings: Options;
  /** If one of these is omitted, the start is refused or still rejects a caller without credentials. */
  readonly needed?: readonly string[];
  /** Omitting one of these selects a documented default. */
  readonly optional?: readonly string[];
  /** Where a secret may land by mistake. */
  readonly nearSecrets?: readonly string[];
  /** Whether the member is placed by etcd's flags. */
  readonly ofEtcd?: boolean;
}

const secretFile = saved(`${secret}\n`);
const account = { secret: accountSecret, roles: { billing: 'write' } };
const setUps: readonly SetUp[] = [
  { title: 'a secret', sources: withoutFlags, settings: { secret }, optional: ['secret'] },
  {
    title: 'a secret file',
    sources: all,
    settings: { 'secret-file': secretFile, tls: 'secret' },
    needed: ['secret-file'],
    optional: ['tls'],
    nearSecrets: ['secret-file', 'tls'],
  },
  {
    title: 'certificates',
    sources: all,
    settings: { 'cert-file': certFile, 'key-file': keyFile, 'ca-file': caFile },
    needed: ['cert-file', 'key-file'],
    optional: ['ca-file'],
  },
  {
    title: 'a CA beside the etcd API',
    sources: all,
    settings: {
      'cert-file': certFile,
      'key-file': keyFile,
      'ca-file': caFile,
      'listen-client-urls': 'http://127.0.0.1:0',
      insecure: 'true',
      lenient: 'false',
    },
    optional: ['ca-file'],
  },
  {
    title: 'accounts',
    sources: ofFile,
    settings: { secret, clients: { billing: account } },
    needed: ['secret', 'clients.billing.secret', 'clients.billing.roles'],
    optional: ['clients'],
    nearSecrets: ['clients', 'clients.billing', 'clients.billing.roles', 'clients.billing.roles.secret'],
  },
  { title: 'a directory', sources: all, settings: { 'data-dir': 'data' }, optional: ['data-dir'] },
  {
    title: 'a file',
    sources: [flags, variables('COTERIE_')],
    settings: { config: saved(yamlOf({ secret })) },
    optional: ['config'],
  },
  { title: 'backups', sources: all, settings: { 'backup-to': 'backups' }, optional: ['backup-to'] },
  {
    title: 'encrypted backups',
    sources: all,
    settings: { 'backup-to': 'backups', 'backup-encrypt-to': ageKey },
    optional: ['backup-encrypt-to'],
  },
  {
    title: "etcd's certificates",
    sources: [flags, variables('ETCD_'), yaml],
    settings: { 'peer-cert-file': certFile, 'peer-key-file': keyFile, 'peer-trusted-ca-file': caFile },
    needed: ['peer-cert-file', 'peer-key-file'],
    optional: ['peer-trusted-ca-file'],
    ofEtcd: true,
  },
  {
    title: "etcd's certificates for peers and clients",
    sources: [flags, variables('ETCD_'), yaml],
    settings: {
      'peer-cert-file': certFile,
      'peer-key-file': keyFile,
      'peer-trusted-ca-file': caFile,
      'listen-client-urls': 'https://127.0.0.1:0',
      'cert-file': certFile,
      'key-file': keyFile,
      'trusted-ca-file': caFile,
    },
    needed: ['cert-file', 'key-file'],
    optional: ['peer-trusted-ca-file', 'trusted-ca-file'],
    ofEtcd: true,
  },
];

/** A start that loses its directory, or takes a blank for a path, writes below the working directory. */
function enterEmptyFolder(): string {
  const folder = fresh();
  fs.mkdirSync(folder);
  const before = process.cwd();
  process.chdir(folder);
  onTestFinished(() => process.chdir(before));
  return folder;
}

test.for(setUps.flatMap((setUp) => setUp.sources.map((source) => [setUp.title, source.title, setUp, source] as const)))(
  'serve with %s in %s is refused, or is as safe as with the complete settings',
  async ([, , { settings, needed = [], optional = [], nearSecrets = [], ofEtcd }, source]) => {
    const folder = enterEmptyFolder();
    const [port] = await freePorts(1);
    const place = ofEtcd
      ? { 'listen-peer-urls': `https://127.0.0.1:${port}`, insecure: 'true' }
      : { listen: `${port}` };
    const plan = (given: Options): ReturnType<typeof planned> => {
      const command = source.command(given);
      return planned({ ...command, args: [...flagsOf({ ...place, cluster: clusterId }), ...command.args] });
    };
    const spelt = (setting: string): string => setting.replace(/^[^.]+/, source.spell);
    const complete = Object.fromEntries(Object.entries(settings).map(([name, value]) => [spelt(name), value]));
    const expected = await plan(complete);
    const at = (setting: string) => mistakesAt(complete, spelt(setting), source.empties);
    const mistakes = [
      ...needed.flatMap(at),
      ...optional.flatMap(at).filter(({ kind }) => kind !== 'omitted'),
      ...nearSecrets.map((setting) => secretAt(complete, spelt(setting))),
    ];
    const faultOf = async ({ kind, options }: (typeof mistakes)[number]): Promise<string | undefined> => {
      for (const entry of fs.readdirSync(folder)) fs.rmSync(path.join(folder, entry), { recursive: true });
      try {
        const actual = await plan(options);
        // Some spellings, such as dataDir and data-dir, are the same setting.
        if (isDeepStrictEqual(actual, expected)) return undefined;
        await using member = await openPeer({ ...actual.peer, logger: false });
        if (kind !== 'omitted') return `${member.name} starts with other settings`;
        return (await acceptsAnyone(port!)) ? 'it accepts a caller without credentials' : undefined;
      } catch (error) {
        return faultOfRefusal(error, folder);
      }
    };
    const faults: string[] = [];
    for (const mistake of mistakes) {
      const fault = await faultOf(mistake);
      if (fault !== undefined) faults.push(`${mistake.title}: ${fault}`);
    }
    expect(faults, `${faults.length} of ${mistakes.length} starts`).toEqual([]);
  },
);

test.for([
  `secret:${secret}`,
  `name: a\nsecret:${secret}`,
  `secret=${secret}`,
  `cluster: { secret:${secret} }`,
  `secret: "${secret}`,
  `secret: ${secret}\nsecret: ${secret}`,
  `secret: ${secret}\nclients: { billing: { secret:${accountSecret} } }`,
  `{ "secret": "${secret}" "name": "a" }`,
])('the refusal of the malformed file %# shows no secret', async (text) => {
  enterEmptyFolder();
  const { args } = inFile(text, text.startsWith('{') ? '.json' : '.yaml');
  const start = async () => (await openPeer((await planned({ args: ['--listen', '0', ...args] })).peer)).close();
  const error = await start().catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });
  expect(showsSecret(error)).toBe(false);
});

test.for<[string, Command]>([
  ['a flag sets the empty variable', { args: ['--secret-file', secretFile], variables: { COTERIE_SECRET: '' } }],
  ['the file sets the empty variable', { ...inFile(yamlOf({ secret }), ''), variables: { COTERIE_SECRET: '' } }],
  ['a variable sets the empty key', { ...inFile('backupTo:', ''), variables: { COTERIE_BACKUP_TO: 'backups' } }],
  ['no rotation is under way', { args: [], variables: { COTERIE_SECRET: secret, COTERIE_OLD_SECRET: '' } }],
  [
    'a template of etcd has no TLS',
    { args: ['--trusted-ca-file='], variables: { ETCD_CERT_FILE: '', ETCD_NAME: 'a' } },
  ],
  [
    'other programs have similar variables',
    {
      args: [],
      variables: { COTERIE_URL: 'x', COTERIE_TTL: '1', COTERIE_TLS_PORT: '1', COOKIE_SECRET: 'x', ETCD_CERT: 'x' },
    },
  ],
])('serve starts if %s', async ([, command]) => {
  await expect(planned(command)).resolves.toBeDefined();
});

// A plan is only data: none of these addresses is bound or dialed.
describe.for<[string, (url: string) => Promise<string[]>]>([
  ['--peers', async (url) => ['--name', 'a', '--peers', `a=${url}`]],
  ['--advertise', async (url) => ['--advertise', url]],
  ["etcd's --initial-cluster", async (url) => ['--name', 'a', '--initial-cluster', `a=${url}`]],
  [
    'a stored member',
    async (url) => {
      const dataDir = fresh();
      const cluster = { id: clusterId, peers: { a: url }, insecure: true };
      await using peer = await openPeer({ name: 'a', dataDir, listen: { port: 0 }, cluster, logger: false });
      await peer.ready();
      return ['--data-dir', dataDir];
    },
  ],
])('with the address from %s', ([, argsFor]) => {
  test('serve without credentials listens only there, or asks where to listen', async () => {
    const args = [...(await argsFor('ws://192.0.2.1:7001')), '--insecure'];
    const interfaces = vi.spyOn(os, 'networkInterfaces').mockReturnValue({});
    onTestFinished(() => interfaces.mockRestore());
    await expect(planned({ args })).rejects.toMatchObject({ argument: expect.stringMatching(/^--listen/) });
    const secured = await planned({ args, variables: { COTERIE_SECRET: secret } });
    expect(secured.peer.listen).toMatchObject({ host: '0.0.0.0', port: 7001 });
    interfaces.mockReturnValue({ private: [{ address: '192.0.2.1' } as os.NetworkInterfaceInfo] });
    expect((await planned({ args })).peer.listen).toMatchObject({ host: '192.0.2.1', port: 7001 });
  });
});
