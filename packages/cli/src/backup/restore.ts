import { readBackup } from '@coterie/mvcc/parts';
import type { BackupHeader } from '@coterie/mvcc';
import { restoreBackup } from '@coterie/peer';
import { Readable } from 'node:stream';
import type { Command } from '../command.js';
import { printError } from '../errors.js';
import { invocation, shellWord } from '../invocation.js';
import type { Options } from '../options.js';
import { numberOption } from '../quantities.js';
import { withFlagNames } from '../serve/flag-names.js';
import { defaultClusterId, defaultDataDir, defaultName, peersOf } from '../serve/placement.js';
import { Settings } from '../serve/settings.js';
import { coterieVariables, fileOf, hasOwnAddresses } from '../serve/sources.js';
import { environment } from '../system-process.js';
import { withBackup } from './backup-source.js';
import { jumpAbove } from './stored-backups.js';
import { keysText } from './verify.js';

export const restore: Command = async ({ operands, options, out, script }) => {
  const settings = await serveSettings(options);
  const name = settings.text('name') ?? defaultName;
  const dataDir = settings.path('data-dir') ?? defaultDataDir(name);
  const peers = peersOf(settings);
  const givenBump = numberOption(options, 'bump-revisions');
  return withBackup('Restoring', { operands, options }, async (source, signal, { listed = [] }) => {
    const { header, chunks } = await peekHeader(source);
    const { clusterId } = header;
    const bumpRevisions = listed.length === 0 ? givenBump : jumpAbove(listed, header, givenBump);
    const id = settings.text('cluster') ?? (clusterId === '' ? defaultClusterId : clusterId);
    const from = Readable.from(chunks, { highWaterMark: 1 });
    const report = await restoreBackup(from, { name, dataDir, cluster: { id, peers }, bumpRevisions, signal }).catch(
      (error: unknown) => Promise.reject(withFlagNames(error, settings) as Error),
    );
    const config = settings.has('config') ? ` --config ${shellWord(settings.text('config')!)}` : '';
    const list = peers === undefined ? '' : ` --peers ${shellWord(settings.list('peers')!.join(','))}`;
    const place = `--name ${name} --cluster ${id} --data-dir=${shellWord(dataDir)}`;
    const text = `Restored ${keysText(report.keys)} into ${dataDir}. Revisions continue from ${report.revision}.
Start this member with its usual addresses, TLS and secret. If it runs in your application, start that with this
directory, the name ${name} and the cluster id ${id}. Otherwise:
  ${invocation(script)} serve${config} ${place}${list}${missingSecurity(settings, peers?.[name])}
If there are other members, start them next, with empty directories. Unless they use DNS or discovery, first give
every member, this one too, the addresses of all (cluster.join in code). Otherwise a second, empty cluster can form:
  --join ${peers === undefined ? 'URL,URL,URL' : shellWord(Object.values(peers).join(','))}`;
    await out.line([text], { name, dataDir, clusterId: id, ...report });
  });
};

/**
 * The end of the `serve` command, for what neither a backup nor the settings say about the member.
 *
 * @param listed the member's address in `--peers`
 */
function missingSecurity(settings: Settings, listed: string | undefined): string {
  if (!settings.has('config') && !hasOwnAddresses(settings))
    return `
  Add your usual --peers or --listen, TLS (--tls secret, or certificates) and secret (--secret-file, or COTERIE_SECRET).
  Without them, the member listens only on loopback.`;
  if (!/^wss:/i.test(settings.text('advertise') ?? listed ?? '')) return '';
  const secret = settings.has('secret', 'secret-file', 'ca-file') ? '' : ' --secret-file SECRET_FILE';
  if (settings.has('tls', 'cert-file')) return secret;
  return ` --tls secret${secret}
  With certificates, replace --tls secret by your --cert-file, --key-file and --ca-file.`;
}

/** With the variables and the file of `serve`, both commands use the same directory. */
async function serveSettings(options: Options): Promise<Settings> {
  const flags = new Map(Object.entries(options).map(([name, value]) => [name, { origin: `--${name}`, value }]));
  const own = [flags, coterieVariables(environment, printError)];
  return new Settings([...own, ...(await fileOf(new Settings(own), printError))]);
}

/** Reads the header, and returns all chunks from the start. A pipe cannot be read twice. */
async function peekHeader(
  source: AsyncGenerator<Uint8Array, void, undefined>,
): Promise<{ readonly header: BackupHeader; readonly chunks: AsyncIterable<Uint8Array> }> {
  const seen: Uint8Array[] = [];
  async function* recorded(): AsyncGenerator<Uint8Array> {
    for (let next = await source.next(); next.done !== true; next = await source.next()) {
      seen.push(next.value);
      yield next.value;
    }
  }
  async function* replayed(): AsyncGenerator<Uint8Array> {
    yield* seen.splice(0);
    yield* source;
  }
  const { value: first } = await readBackup(recorded()).next();
  return { header: (first as { header: BackupHeader }).header, chunks: replayed() };
}
