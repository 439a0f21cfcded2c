import fs from 'node:fs';
import { connect, connectLocal, type ClientOptions, type Client } from '@coterie/client';
import { CoterieError, hasCode, invalid } from '@coterie/errors';
import { monotonicNow, pause } from '@coterie/system';
import { readSecretFile } from './input.js';
import { credentialOptions, type Options } from './options.js';
import { requestTimeoutMs } from './quantities.js';
import { environment } from './system-process.js';

/**
 * Connects with the settings from options and environment variables. An option overrides its variable.
 *
 * @throws CoterieError as `connect`; ERR_INVALID_ARGUMENT that names the option and the variable
 */
export async function connectWith(options: Options, keepAliveMs?: number): Promise<Client> {
  if (options['data-dir'] !== undefined) return attach(options['data-dir'], options, keepAliveMs);
  const urls = options.urls ?? variable('COTERIE_URLS') ?? '';
  const id = options.cluster ?? variable('COTERIE_CLUSTER') ?? '';
  if (urls === '')
    throw invalid('--urls', 'is missing: pass addresses such as ws://127.0.0.1:7001, or set COTERIE_URLS');
  if (id === '') throw invalid('--cluster', 'is missing: pass the cluster id, or set COTERIE_CLUSTER');
  const file = options['secret-file'];
  const secret = file === undefined ? variable('COTERIE_SECRET') : await readSecretFile('--secret-file', file);
  return connect({
    logger: false,
    keepAliveMs,
    urls: urls.split(',').map((url) => url.trim()),
    cluster: { id, secret, insecure: options.insecure },
    name: options.name,
    tls: tlsOf(options),
    requestTimeoutMs: requestTimeoutMs(options),
  }).catch((error: unknown) => {
    if (!hasCode(error, 'ERR_INVALID_ARGUMENT') || error.argument !== 'cluster.secret') throw error;
    throw secretError(secret, error);
  });
}

/** The client's own error names its option, and a command has no use for a new secret. */
function secretError(secret: string | undefined, cause: CoterieError): CoterieError {
  const fault =
    secret === undefined ? 'is missing' : 'is too short (16 characters are needed, and 32 with --tls secret)';
  const advice = 'pass the secret that the members use, or with --name that of the account';
  return invalid('--secret-file', `or COTERIE_SECRET ${fault}: ${advice}`, cause);
}

/** How long a directory may have no holder between two hosts. */
const takeoverMs = 1_500;

/** The directory names the cluster and grants full access, so the variables are ignored. */
async function attach(given: string, options: Options, keepAliveMs?: number): Promise<Client> {
  const other = (['urls', 'cluster', 'insecure', ...credentialOptions] as const).find((name) => name in options);
  if (other !== undefined) throw invalid('--data-dir', `cannot be combined with --${other}`);
  if (given === '') throw invalid('--data-dir', 'is empty: pass the dataDir of a running shared peer');
  // The socket's path has a length limit, which the host has applied to the real path.
  const dataDir = fs.existsSync(given) ? fs.realpathSync.native(given) : given;
  const has = (name: string): boolean => fs.existsSync(`${dataDir}/${name}`);
  for (const untilMs = monotonicNow() + takeoverMs; has('SOCKET') && !has('HOLDER');) {
    if (monotonicNow() >= untilMs)
      throw new CoterieError('ERR_NO_LEADER', {
        message: `no process hosts the shared peer of ${given}`,
        reason: 'no-shared-peer',
      });
    await pause(25);
  }
  return connectLocal({
    logger: false,
    keepAliveMs,
    dataDir,
    argument: '--data-dir',
    requestTimeoutMs: requestTimeoutMs(options),
  });
}

/** An empty variable counts as unset. */
const variable = (name: string): string | undefined => environment[name] || undefined;

function tlsOf(options: Options): ClientOptions['tls'] {
  const file = (['ca-file', 'cert-file', 'key-file'] as const).find((name) => options[name] !== undefined);
  const mode = options.tls ?? (file === undefined ? variable('COTERIE_TLS') : undefined);
  if (mode !== undefined) {
    if (mode !== 'secret') throw invalid('--tls', "or COTERIE_TLS must be the word 'secret'");
    if (file !== undefined) throw invalid('--tls', `cannot be combined with --${file}`);
    return mode;
  }
  const files = {
    caFile: options['ca-file'] ?? variable('COTERIE_CA_FILE'),
    certFile: options['cert-file'] ?? variable('COTERIE_CERT_FILE'),
    keyFile: options['key-file'] ?? variable('COTERIE_KEY_FILE'),
  };
  return Object.values(files).some((file) => file !== undefined) ? files : undefined;
}
