import { readBackup } from '@coterie/mvcc';
import { restoreBackup } from '@coterie/peer';
import { Readable } from 'node:stream';
import type { Command } from '../command.js';
import { invocation, shellWord } from '../invocation.js';
import { numberOption } from '../quantities.js';
import { defaultClusterId, defaultDataDir, defaultName } from '../serve/defaults.js';
import { withFlagNames } from '../serve/flag-names.js';
import { peersOf } from '../serve/placement.js';
import { Settings } from '../serve/settings.js';
import { coterieVariables } from '../serve/sources.js';
import { environment } from '../system-process.js';
import { withBackup } from './backup-source.js';
import { keysText } from './summary.js';

export const restore: Command = async ({ operands: [file = ''], options, out }) => {
  const flags = new Map(Object.entries(options).map(([name, value]) => [name, { origin: `--${name}`, value }]));
  // With the variables of `serve`, both commands use the same directory in a container.
  const settings = new Settings([flags, coterieVariables(environment, () => undefined)]);
  const name = settings.text('name') ?? defaultName;
  const dataDir = settings.text('data-dir') ?? defaultDataDir(name);
  const peers = peersOf(settings);
  const bumpRevisions = numberOption(options, 'bump-revisions');
  return withBackup('Restoring', file, async (source, signal) => {
    const { clusterId, chunks } = await peekClusterId(source);
    const id = settings.text('cluster') ?? (clusterId === '' ? defaultClusterId : clusterId);
    const from = Readable.from(chunks, { highWaterMark: 1 });
    const report = await restoreBackup(from, { name, dataDir, cluster: { id, peers }, bumpRevisions, signal }).catch(
      (error: unknown) => Promise.reject(withFlagNames(error, settings) as Error),
    );
    const list = peers === undefined ? '' : ` --peers ${shellWord(settings.text('peers')!)}`;
    const start = `${invocation()} serve --name ${name} --cluster ${id} --data-dir=${shellWord(dataDir)}${list}`;
    const text = `Restored ${keysText(report.keys)} into ${dataDir}. Revisions continue from ${report.revision}.
Start this member with its usual settings, and then the others with empty directories. For example:
  ${start}`;
    await out.line([text], { name, dataDir, clusterId: id, ...report });
  });
};

/** Reads the header, and returns all chunks from the start. A pipe cannot be read twice. */
async function peekClusterId(
  source: AsyncGenerator<Uint8Array, void, undefined>,
): Promise<{ readonly clusterId: string; readonly chunks: AsyncIterable<Uint8Array> }> {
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
  return { clusterId: first?.kind === 'state' ? first.header.clusterId : '', chunks: replayed() };
}
