interface OptionSpec {
  readonly type: 'string' | 'boolean';
  /** The placeholder for the value in the help. */
  readonly takes?: string;
  readonly about: string;
}

/** The options of all commands. A name has one type everywhere, so that options can precede the command. */
export const optionTable = {
  urls: { type: 'string', takes: 'URL,URL', about: 'member addresses (default: COTERIE_URLS)' },
  cluster: { type: 'string', takes: 'ID', about: 'cluster id (default: COTERIE_CLUSTER)' },
  'secret-file': {
    type: 'string',
    takes: 'FILE',
    about: 'file with the secret (default: the secret in COTERIE_SECRET)',
  },
  name: { type: 'string', takes: 'NAME', about: 'authenticate as this named client' },
  tls: { type: 'string', takes: 'secret', about: 'TLS with the secret and no certificates (default: COTERIE_TLS)' },
  'ca-file': {
    type: 'string',
    takes: 'FILE',
    about: 'CA certificates for wss: addresses, PEM (default: COTERIE_CA_FILE)',
  },
  'cert-file': { type: 'string', takes: 'FILE', about: 'client certificate, PEM (default: COTERIE_CERT_FILE)' },
  'key-file': { type: 'string', takes: 'FILE', about: 'client private key, PEM (default: COTERIE_KEY_FILE)' },
  timeout: { type: 'string', takes: 'TIME', about: 'timeout for connecting and for each request (default: 10s)' },
  insecure: { type: 'boolean', about: 'allow unencrypted ws: addresses on other hosts' },
  json: { type: 'boolean', about: 'print one JSON value per line; binary data goes in keyBase64 and valueBase64' },
  help: { type: 'boolean', about: 'show this help' },
  all: { type: 'boolean', about: 'select all keys' },
  prefix: { type: 'string', takes: 'P', about: 'select the keys that start with P' },
  'keep-recipes': { type: 'boolean', about: 'do not delete the keys of locks, schedules and other recipes' },
  revision: { type: 'string', takes: 'N', about: 'read the state at revision N' },
  limit: { type: 'string', takes: 'N', about: 'print at most N entries' },
  keys: { type: 'boolean', about: 'print keys only' },
  reverse: { type: 'boolean', about: 'print in descending order' },
  ttl: { type: 'string', takes: 'TIME', about: 'time to live, such as 500ms, 30s, 5m, 2h or 1d' },
  'if-revision': {
    type: 'string',
    takes: 'N',
    about: 'only if the key was last changed at revision N (0: does not exist)',
  },
  lease: { type: 'string', takes: 'ID', about: "attach the key to this lease; 'keep' keeps its current lease" },
  from: { type: 'string', takes: 'N', about: 'start with the changes of revision N' },
  initial: { type: 'boolean', about: 'print the current state first' },
  once: { type: 'boolean', about: 'renew the lease once and exit' },
  wait: { type: 'string', takes: 'TIME', about: 'how long to wait for the lock; 0s tries once (default: no limit)' },
  author: { type: 'string', takes: 'NAME', about: 'who makes the change, for the audit log' },
  comment: { type: 'string', takes: 'TEXT', about: 'why the change is made' },
  expect: { type: 'string', takes: 'N', about: 'only if the main release is N (0: there is none)' },
  'dry-run': { type: 'boolean', about: 'print the changes without publishing them' },
  format: { type: 'string', takes: 'FORMAT', about: 'json, yaml, env or properties' },
  merge: { type: 'boolean', about: 'keep the items that the file does not contain' },
  type: { type: 'string', takes: 'text|json', about: 'how to read VALUE' },
  release: { type: 'string', takes: 'N', about: 'read release N instead of the main release' },
  instance: { type: 'string', takes: 'ID', about: 'read the release that this instance gets' },
  labels: { type: 'string', takes: 'K=V,K=V', about: 'the labels of an instance, or those that a gray selects' },
  percent: { type: 'string', takes: 'P', about: 'the share of instances that a gray selects' },
  verify: { type: 'boolean', about: 'verify the hash chain of the audit log' },
  learner: { type: 'boolean', about: 'keep the new member a learner, which does not vote' },
  'data-dir': {
    type: 'string',
    takes: 'DIR',
    about: 'attach to the shared peer of this data directory, instead of --urls',
  },
  config: { type: 'string', takes: 'FILE', about: "the configuration file of 'serve' (default: COTERIE_CONFIG)" },
  consistency: { type: 'string', takes: 'LEVEL', about: 'linearizable (default), or serializable without a quorum' },
  peers: { type: 'string', takes: 'NAME=URL,…', about: 'the member list (default: the one it is first started with)' },
  'bump-revisions': { type: 'string', takes: 'N', about: "the revision's jump (default: 1e9 + 1000 per ms of age)" },
  'allow-learner': { type: 'boolean', about: 'recover even if this member is a learner' },
  yes: { type: 'boolean', about: 'perform the recovery' },
} as const satisfies Record<string, OptionSpec>;

/** The name of an option, without its dashes. */
export type OptionName = keyof typeof optionTable;

/** The options of one invocation. */
export type Options = {
  readonly [N in OptionName]?: (typeof optionTable)[N]['type'] extends 'string' ? string : boolean;
};

/** The options with which a client authenticates. */
export const credentialOptions = ['secret-file', 'name', 'tls', 'ca-file', 'cert-file', 'key-file'] as const;

/** The options that every online command accepts, or every offline command. */
export function commonOptions(offline = false): readonly OptionName[] {
  if (offline) return ['help'];
  return ['urls', 'cluster', 'data-dir', ...credentialOptions, 'timeout', 'insecure', 'json', 'help'];
}

/** Whether this is a known option that is followed by a value. */
export function takesValue(name: string): boolean {
  return Object.hasOwn(optionTable, name) && optionTable[name as OptionName].type === 'string';
}

/** One line of help for each option. */
export function describeOptions(
  names: readonly OptionName[],
  replaced: Partial<Record<OptionName, string>> = {},
): string {
  const lines = names.map((name) => {
    const { takes, about }: OptionSpec = optionTable[name];
    return `  ${(takes === undefined ? `--${name}` : `--${name} ${takes}`).padEnd(20)} ${replaced[name] ?? about}\n`;
  });
  return lines.join('');
}
