import { fork, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, request, type Server } from 'node:http';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { makeDataFolder } from '../data-folder.js';
import { freePorts } from '../free-ports.js';
import type { MemberOptions, MemberReport } from './contract.js';

const names = ['a', 'b', 'c'];
const restartMs = 10_000;

interface Member {
  readonly options: MemberOptions;
  process?: ChildProcess;
  /** Undefined while the member is down or starting. */
  report?: MemberReport | undefined;
}

/** Runs three members with sample data and load until the process is interrupted. */
export async function runConsoleDemo(dataFolder: string | undefined): Promise<void> {
  const [port, ...ports] = await freePorts(1 + 2 * names.length);
  const folder = makeDataFolder(dataFolder);
  const peers = Object.fromEntries(names.map((name, at) => [name, `ws://127.0.0.1:${ports[at]!}`]));
  const cipherKey = randomBytes(32).toString('hex');
  const members = names.map((name, at): Member => {
    const own = { name, zone: `eu-${at + 1}`, dataDir: path.join(folder.path, name) };
    return { options: { ...own, peers, cipherKey, consolePort: ports[names.length + at]! } };
  });
  process.on('exit', () => {
    for (const member of members) member.process?.kill('SIGKILL');
    folder.remove();
  });
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(0));

  await Promise.all(members.map(start));
  await once(loadBalancer(members).listen(port, '127.0.0.1'), 'listening');
  console.log(`\nThe console is at http://127.0.0.1:${port!}/\n`);
  for (const { options, process: child } of members)
    console.log(`  ${options.name}  pid ${child!.pid!}  http://127.0.0.1:${options.consolePort}/`);
  console.log('\nPress Enter to kill the leader, and Ctrl-C to stop.');
  createInterface({ input: process.stdin }).on('line', () => {
    const leader = members.find(({ report }) => report?.leads);
    if (leader === undefined) console.log('There is no leader at the moment.');
    leader?.process?.kill('SIGKILL');
  });
}

/** Resolves once the member runs. A member that is killed restarts. */
function start(member: Member): Promise<void> {
  const { name } = member.options;
  // In its own process group, so that Ctrl-C reaches only the demo.
  const child = fork(new URL('./member.js', import.meta.url), [JSON.stringify(member.options)], {
    detached: true,
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  member.process = child;
  return new Promise((resolve) => {
    child.on('message', (report: MemberReport) => {
      member.report = report;
      if (report.leads) console.log(`${name} leads (pid ${child.pid!}).`);
      resolve();
    });
    child.once('exit', (code, signal) => {
      member.report = undefined;
      if (code === 0) {
        console.log(`${name} has left the cluster.`);
        return;
      }
      console.log(`${name} ended (${signal ?? code!}). It restarts in ${restartMs / 1000} s.`);
      setTimeout(() => resolve(start(member)), restartMs);
    });
  });
}

/** Keeps one URL working while members die. It stays with one member, whose charts and timeline are then complete. */
function loadBalancer(members: readonly Member[]): Server {
  let current: Member | undefined;
  return createServer((incoming, outgoing) => {
    const running = members.filter(({ report }) => report !== undefined);
    if (current?.report === undefined) current = running.find(({ report }) => !report?.leads) ?? running[0];
    if (current === undefined) return void outgoing.writeHead(502).end('No member is running.\n');
    const { method, url, headers } = incoming;
    const upstream = request({ host: '127.0.0.1', port: current.options.consolePort, method, path: url, headers });
    upstream.on('response', (response) => {
      response.on('error', () => outgoing.destroy()).pipe(outgoing.writeHead(response.statusCode!, response.headers));
    });
    upstream.on('error', () => outgoing.destroy());
    outgoing.on('close', () => outgoing.writableFinished || upstream.destroy());
    incoming.pipe(upstream);
  });
}
