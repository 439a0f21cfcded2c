import { invalid } from '@coterie/errors';
import type { Gray, GrayInfo } from '@coterie/recipes';
import type { Call, Command } from '../command.js';
import type { OptionName } from '../options.js';
import { changeOf, labelsOf, namespaceOf } from './arguments.js';
import { confirmWarnings, importDraft } from './editing.js';
import { printChanges, printRow } from './printing.js';

interface GrayAction {
  readonly operands: readonly string[];
  readonly options: readonly OptionName[];
  readonly run: (call: Call) => Promise<void>;
}

const allOptions = ['author', 'comment', 'expect', 'percent', 'labels', 'format', 'merge', 'yes'] as const;

const actions: ReadonlyMap<string, GrayAction> = new Map<string, GrayAction>([
  ['list', { operands: ['NAMESPACE'], options: [], run: list }],
  ['instances', { operands: ['NAMESPACE'], options: [], run: instances }],
  ['start', { operands: ['NAMESPACE', 'GRAY', 'FILE'], options: allOptions, run: start }],
  ['percent', { operands: ['NAMESPACE', 'GRAY', 'P'], options: ['author', 'comment'], run: setPercent }],
  ['promote', { operands: ['NAMESPACE', 'GRAY'], options: ['author', 'comment', 'expect'], run: promote }],
  ['abandon', { operands: ['NAMESPACE', 'GRAY'], options: ['author', 'comment'], run: abandon }],
]);

export const gray: Command = async (call) => {
  const [name = '', ...operands] = call.operands;
  const action = actions.get(name);
  if (action === undefined) throw invalid('config gray', `needs an action: ${[...actions.keys()].join(', ')}`);
  if (operands.length !== action.operands.length)
    throw invalid(`config gray ${name}`, `takes the arguments ${action.operands.join(' ')}`);
  const stray = allOptions.find((option) => call.options[option] !== undefined && !action.options.includes(option));
  if (stray !== undefined) throw invalid(`--${stray}`, `is not an option of config gray ${name}`);
  await action.run({ ...call, operands });
};

async function list(call: Call): Promise<void> {
  for (const info of await (await namespaceOf(call)).gray.list()) await printGray(call, info);
}

async function instances(call: Call): Promise<void> {
  for (const instance of await (await namespaceOf(call)).instances()) {
    const { instanceId, version = 0, stale, reason, problem } = instance;
    await printRow(call.out, [instanceId, version, problem ?? (stale ? 'stale' : 'ok'), reason], instance);
  }
}

async function start(call: Call): Promise<void> {
  const { options, out } = call;
  const [, name = '', path = ''] = call.operands;
  const change = changeOf(options);
  const percent = options.percent === undefined ? undefined : percentOf('--percent', options.percent);
  const labels = labelsOf(options);
  if (percent === undefined && labels === undefined) throw invalid('config gray start', 'needs --percent or --labels');
  const { draft, warnings } = await importDraft(call, path);
  confirmWarnings(call, warnings);
  const namespace = await namespaceOf(call);
  const started = await namespace.gray.start({ ...change, name, draft, rules: [{ percent, labels }] });
  if (!out.json) await printChanges(out, draft.diff());
  await printGray(call, await started.info());
}

async function setPercent(call: Call): Promise<void> {
  const percent = percentOf('P', call.operands[2] ?? '');
  const running = await open(call);
  await running.setPercent(percent, { comment: call.options.comment });
  await printGray(call, await running.info());
}

async function promote(call: Call): Promise<void> {
  const { version } = await (await open(call)).promote(changeOf(call.options));
  await printRow(call.out, [`published release ${version}`], { published: true, version });
}

async function abandon(call: Call): Promise<void> {
  const running = await open(call);
  await running.abandon({ comment: call.options.comment });
  await printRow(call.out, [`abandoned ${running.name}`], { abandoned: running.name });
}

async function open(call: Call): Promise<Gray> {
  const { author } = changeOf(call.options);
  return (await namespaceOf(call)).gray.open(call.operands[1] ?? '', { author });
}

function percentOf(argument: string, text: string): number {
  const percent = /^\d+(?:\.\d+)?%?$/.test(text) ? parseFloat(text) : NaN;
  if (!(percent <= 100)) throw invalid(argument, 'must be a percentage from 0 to 100');
  return percent;
}

/** @param info undefined if another operator has ended the gray meanwhile */
async function printGray({ out }: Call, info: GrayInfo | undefined): Promise<void> {
  if (info === undefined) return;
  const { name, version, behind, rules, author } = info;
  await printRow(out, [name, version, behind ? 'behind' : 'current', JSON.stringify(rules), author], info);
}
