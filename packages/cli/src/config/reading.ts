import { invalid } from '@coterie/errors';
import { createConfig, formatConfig, type Release } from '@coterie/recipes';
import type { Call, Command } from '../command.js';
import { exitCodes, fail, printError } from '../errors.js';
import { numberOption, wholeNumber } from '../quantities.js';
import { onInterruption } from '../system-process.js';
import { escapeControls } from '../text-encoding.js';
import { formatNamed, namespaceOf, targetOf } from './arguments.js';
import { printChanges, printRow, secretMark, summaryOf, timeOf } from './printing.js';

export const list: Command = async ({ out, connect }) => {
  for (const namespace of await createConfig((await connect()).client).namespaces())
    await printRow(out, [namespace], { namespace });
};

/** The release that the options select; by default the main release. */
async function selectedRelease(call: Call): Promise<Release | undefined> {
  const version = numberOption(call.options, 'release');
  const target = targetOf(call.options);
  if (version !== undefined && target !== undefined)
    throw invalid('--release', 'cannot be combined with --instance or --labels');
  const namespace = await namespaceOf(call);
  if (version !== undefined) return namespace.release(version);
  return target === undefined ? namespace.current() : (await namespace.resolve(target)).release;
}

function noRelease({ operands: [name = ''], options: { release } }: Call): number {
  return fail(`the namespace '${name}' has no release${release === undefined ? '' : ` ${release}`}`);
}

export const get: Command = async (call) => {
  const { operands, out } = call;
  const release = await selectedRelease(call);
  if (release === undefined) return noRelease(call);
  const { items, secrets, version } = release;
  const key = operands[1];
  if (key === undefined) {
    if (out.json) await printRow(out, [], release);
    else
      for (const name of [...Object.keys(items), ...secrets].sort())
        await printRow(out, [name, Object.hasOwn(items, name) ? JSON.stringify(items[name]) : secretMark], undefined);
    return exitCodes.success;
  }
  if (secrets.includes(key))
    return fail(`'${key}' is a secret, which only an application with the cipher key can read`, exitCodes.denied);
  if (!Object.hasOwn(items, key)) return fail(`release ${version} has no item '${key}'`);
  const value = items[key];
  if (out.json || typeof value !== 'string') await printRow(out, [JSON.stringify(value)], { key, value, version });
  else await out.write(`${value.replace(/[^\n\t]+/g, escapeControls)}\n`);
  return exitCodes.success;
};

export const exportFile: Command = async (call) => {
  const { options, out } = call;
  const format = formatNamed(options.format ?? 'json');
  if (out.json && format !== 'json') throw invalid('--json', `cannot be combined with --format ${format}`);
  const release = await selectedRelease(call);
  if (release === undefined) return noRelease(call);
  if (out.json) await printRow(out, [], release.items);
  else await out.write(await formatConfig(release, format));
  if (release.secrets.length > 0) printError(`warning: secrets are not exported: ${release.secrets.join(', ')}`);
  return exitCodes.success;
};

export const history: Command = async (call) => {
  const limit = numberOption(call.options, 'limit');
  let found = false;
  for await (const release of (await namespaceOf(call)).history({ limit, grays: true })) {
    const { version, at, author, comment, gray, restores } = release;
    const kind = gray !== undefined ? `gray ${gray}` : restores !== undefined ? `rollback to ${restores}` : 'release';
    await printRow(call.out, [version, timeOf(at), author, kind, comment], summaryOf(release));
    found = true;
    if (call.out.closed.aborted) break;
  }
  return found ? exitCodes.success : noRelease(call);
};

export const diff: Command = async (call) => {
  const [from, to] = call.operands.slice(1).map((text) => wholeNumber('a version', text));
  const namespace = await namespaceOf(call);
  const target = await (to === undefined ? namespace.current() : { version: to, baseVersion: from });
  if (target === undefined) return noRelease(call);
  await printChanges(call.out, await namespace.diff(from ?? target.baseVersion ?? 0, target.version));
  return exitCodes.success;
};

export const audit: Command = async (call) => {
  const { options, out } = call;
  const limit = numberOption(options, 'limit');
  if (options.verify === true && limit !== undefined) throw invalid('--verify', 'cannot be combined with --limit');
  const namespace = await namespaceOf(call);
  if (options.verify === true) {
    const result = await namespace.verifyAudit();
    // A misspelled namespace must not pass as an intact one.
    if (result.ok && result.sequence === 0) return noRelease(call);
    await printRow(out, result.ok ? ['ok', result.sequence, result.hash] : ['broken', result.problem ?? ''], result);
    return result.ok ? exitCodes.success : exitCodes.failure;
  }
  let found = false;
  for await (const entry of namespace.audit({ limit, reverse: true })) {
    const { sequence, at, actor, action, from, to, gray, keys, comment } = entry;
    const versions = to === undefined ? '' : `${from ?? 0} -> ${to}`;
    const what = gray === undefined ? action : `${action} ${gray}`;
    await printRow(out, [sequence, timeOf(at), actor, what, versions, keys.join(','), comment], entry);
    found = true;
    if (out.closed.aborted) break;
  }
  return found ? exitCodes.success : noRelease(call);
};

export const watch: Command = async (call) => {
  const { options, out } = call;
  const target = targetOf(options);
  await using view = await (await namespaceOf(call)).follow();
  using interruption = onInterruption();
  const signal = AbortSignal.any([interruption.signal, out.closed]);
  let wake = (): void => undefined;
  view.subscribe(() => wake());
  signal.addEventListener('abort', () => wake());
  let shown: Release | undefined;
  let lastWarning: string | undefined;
  while (!signal.aborted && !view.closed) {
    const changed = new Promise<void>((resolve) => (wake = resolve));
    const { release, problem } = view.resolve(target);
    const warning = view.stale ? 'no contact with a quorum; retrying' : problem?.message;
    if (warning !== undefined && warning !== lastWarning) printError(`warning: ${warning}`);
    lastWarning = warning;
    if (release !== undefined && release !== shown) {
      const { version, at, author, items } = (shown = release);
      await printRow(out, [version, timeOf(at), author, JSON.stringify(items)], release);
    }
    await changed;
  }
  if (signal.aborted) return interruption.signal.aborted ? interruption.exitCode : exitCodes.success;
  return fail('the connection is closed', exitCodes.unavailable);
};
