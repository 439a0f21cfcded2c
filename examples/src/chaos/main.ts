// Processes of one cluster are killed, stopped and closed while clients read, write, lock, lead, watch and publish.
// Exits 1 if anything that they were told does not hold.
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { randomBytes } from 'node:crypto';
import { readArguments, usage, type ChaosArguments } from './arguments.js';
import { Certificates } from './certificates.js';
import { historyOf, lineOf, type History } from './history.js';
import { sparePlaces } from './member-faults.js';
import { Processes, type Setting } from './processes.js';
import { openNetwork } from './network/open-network.js';
import { describe } from './report.js';
import { runChaos } from './run-chaos.js';

/** After the faults: a hang margin. */
const endMsMax = 180_000;
const linesAtOnce = 10_000;
/** Where processes without a replica are: while one place is cut off, those in the other one go on. */
const clientPlaces = ['clients-1', 'clients-2'] as const;

async function main(args: ChaosArguments, interrupted: AbortSignal): Promise<number> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-chaos-'));
  const setting = await settingOf(args, folder);
  if (typeof setting === 'string') {
    fs.rmSync(folder, { recursive: true });
    console.error(setting);
    return 2;
  }
  const { network, certificates } = setting;
  const processes = new Processes(folder, setting, process.hrtime.bigint(), args.seed);
  let keep = false;
  const clean = (): void => {
    processes.killAll();
    network.close();
    // What it takes to find out what went wrong stays.
    if (!keep) fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
  };
  process.on('exit', clean);
  const begunMs = performance.now();
  const say = (stage: string): void => {
    console.log(`${((performance.now() - begunMs) / 1_000).toFixed(1).padStart(6)} s  ${stage}`);
  };
  const late = new AbortController();
  const limitMs = args.seconds * 1_000 + endMsMax;
  const timer = setTimeout(() => late.abort(new Error(`not over within ${limitMs} ms`)), limitMs);
  try {
    const surroundings = { processes, links: network.links, certificates };
    const run = await runChaos(surroundings, args, AbortSignal.any([interrupted, late.signal]), say);
    writeHistory(args.out, run.history);
    console.log(`\n${describe(run)}\n`);
    for (const fault of run.faults) console.log(`  FAILED: ${fault}`);
    keep = run.faults.length > 0;
    console.log(keep ? where(folder) : 'Everything holds.');
    return keep ? 1 : 0;
  } catch (error) {
    if (interrupted.aborted) {
      console.error('\ninterrupted: the processes are ended and the data is removed');
      return 130;
    }
    keep = true;
    processes.killAll();
    console.error(`\nFAILED: the run broke off: ${String(error)}\n${processes.printed()}${where(folder)}`);
    writeHistory(args.out, historyOf(processes.everyone.flatMap((name) => processes.records(name))));
    return 1;
  } finally {
    clearTimeout(timer);
    clean();
    process.off('exit', clean);
  }
}

/**
 * On the loopback interface there are neither certificates nor a secret, since nobody needs them.
 *
 * @returns why there is no network as it was asked for
 */
async function settingOf(args: ChaosArguments, folder: string): Promise<Setting | string> {
  const letters = Array.from({ length: args.peers + sparePlaces }, (_, i) =>
    String.fromCharCode('a'.charCodeAt(0) + i),
  );
  const [members, spares] = [letters.slice(0, args.peers), letters.slice(args.peers)];
  const clients = new Map(
    Array.from({ length: args.clients }, (_, i) => [`client-${i + 1}`, clientPlaces[i % clientPlaces.length]!]),
  );
  const places = [...letters, ...new Set(clients.values())];
  const network = await openNetwork(args.network, places, folder, console.log).catch(String);
  if (typeof network === 'string') return network;
  const setting = { network, members, spares, clients, thread: args.thread };
  if (network.kind === 'loopback') return setting;
  const secret = randomBytes(32).toString('base64');
  try {
    const hosts = new Map([...network.addresses].map(([place, { host }]) => [place, host]));
    return { ...setting, secret, certificates: await Certificates.make(path.join(folder, 'tls'), hosts) };
  } catch (error) {
    console.log(`no TLS, only a secret: ${error instanceof Error ? error.message : String(error)}`);
    return { ...setting, secret };
  }
}

const where = (folder: string): string => `What the processes saw, printed and stored is in ${folder}`;

function writeHistory(file: string | undefined, { operations }: History): void {
  if (file === undefined) return;
  fs.writeFileSync(file, '');
  // All of a long run would be more than a string can have.
  for (let from = 0; from < operations.length; from += linesAtOnce) {
    const some = operations.slice(from, from + linesAtOnce);
    fs.appendFileSync(file, some.map((operation) => `${lineOf(operation)}\n`).join(''));
  }
}

const interrupted = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => interrupted.abort());
let args: ChaosArguments | undefined;
try {
  const asked = readArguments(process.argv.slice(2));
  if (process.platform === 'win32' && !asked.help) throw new Error('Linux or macOS is needed: Windows has no SIGSTOP');
  args = asked;
} catch (error) {
  console.error(`${error instanceof Error ? error.message : String(error)}\n\n${usage}`);
  process.exitCode = 2;
}
if (args?.help === true) console.log(usage);
else if (args !== undefined) process.exitCode = await main(args, interrupted.signal);
