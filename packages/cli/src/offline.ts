import { CoterieError, invalid } from '@coterie/errors';
import { type DataDirReport, inspectDataDir, recoverCluster } from '@coterie/peer';
import type { Command } from './command.js';
import { exitCodes, fail } from './errors.js';
import type { Options } from './options.js';
import { numberOption } from './quantities.js';

const print = (text: string): void => void process.stdout.write(`${text}\n`);

export const inspect: Command = ({ options }) =>
  withDataDir(options, async (dataDir) => {
    show(await inspectDataDir({ dataDir }));
    return exitCodes.success;
  });

export const recover: Command = ({ options }) => {
  const bumpRevisions = numberOption(options, 'bump-revisions');
  return withDataDir(options, async (dataDir) => {
    const report = await inspectDataDir({ dataDir });
    const { name, members, memberId } = report;
    const others = members.flatMap((member) => (member.id === memberId ? [] : [member.name])).join(', ');
    show(report);
    print('');
    if (options.yes !== true) {
      const removed = others === '' ? '' : ` Removed members: ${others}.`;
      print(`With --yes, '${name}' becomes a single-member cluster with every entry in its log.${removed}`);
      print('First compare "log ends at" on all survivors, and recover the one with the highest term, then index.');
      return exitCodes.failure;
    }
    const done = await recoverCluster({ dataDir, allowLearner: options['allow-learner'] === true, bumpRevisions });
    print(`'${name}' is now a single-member cluster (uid ${done.uid}) from index ${done.index}, term ${done.term}.`);
    print(`Revisions continue from ${done.revision}.`);
    print(`The old log is kept in ${done.formerLog}/ and can be deleted.`);
    if (others !== '') {
      print(`Empty the data directories of ${others} before you start them. They will then rejoin.`);
      print('Give every member cluster.join (--join) with the addresses of all. Otherwise a second cluster can form.');
    }
    return exitCodes.success;
  });
};

/** Any problem with the directory itself has exit code 1, whatever its error code. */
export async function withDataDir(options: Options, run: (dataDir: string) => Promise<number>): Promise<number> {
  const dataDir = options['data-dir'] ?? '';
  if (dataDir === '') throw invalid('--data-dir', 'is missing: pass the data directory of a stopped peer');
  try {
    return await run(dataDir);
  } catch (error) {
    if (!(error instanceof CoterieError)) throw error;
    return fail(`${error.code}: ${error.message}`);
  }
}

function show(report: DataDirReport): void {
  const { lastTerm, lastIndex, commitIndex } = report;
  print(`cluster     ${report.clusterId} (uid ${report.uid})`);
  print(`member      ${report.name} (id ${report.memberId})`);
  print(`log         ends at term ${lastTerm}, index ${lastIndex}; known committed up to ${commitIndex}`);
  print(`checkpoint  at index ${report.checkpointIndex}`);
  for (const { name, id, url, voter } of report.members)
    print(`${voter ? 'voter  ' : 'learner'}     ${name} (id ${id}) ${url}`);
}
