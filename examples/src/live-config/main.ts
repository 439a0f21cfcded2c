// Runs a gray rollout against three replicas, and kills the leader in the middle. Exits 0 if every replica served the
// right release after every step, and the audit chain verifies.
import { connect, type ConfigNamespace } from 'coterie';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '../demo/free-ports.js';
import { Replicas } from '../job-runner/replicas.js';
import { rollOut } from './rollout.js';
import { settingsIn, type Settings } from './settings.js';

/** A replica's HTTP response. */
interface Page extends Settings {
  readonly version?: number;
  readonly leader?: string;
}

const names = ['a', 'b', 'c'];
/** The limit for each wait. It only catches a hang. */
const waitMsMax = 60_000;

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-live-config-'));
const program = new URL('./replica.js', import.meta.url);
const replicas = new Replicas(program, names, await freePorts(names.length), folder, {}, (_, line) =>
  console.log(line),
);

/** Polls a replica until it responds with a page that meets the condition. */
async function pageOf(name: string, condition: (page: Page) => boolean): Promise<Page> {
  const signal = AbortSignal.timeout(waitMsMax);
  let page: Page | undefined;
  while (!signal.aborted) {
    page = await fetch(replicas.url(name), { signal: AbortSignal.timeout(1_000) })
      .then((response) => response.json() as Promise<Page>)
      .catch(() => undefined);
    if (page !== undefined && condition(page)) return page;
    await sleep(50);
  }
  throw new Error(`${name} still serves ${JSON.stringify(page)} after ${waitMsMax} ms`);
}

async function reached(namespace: ConfigNamespace<Settings>, step: string): Promise<void> {
  const lines = [`${step}:`];
  for (const name of names) {
    const { release, reason } = await namespace.resolve({ instanceId: name });
    const { version, provider, timeoutMs } = await pageOf(name, (page) => page.version === release?.version);
    if (provider !== release?.items.provider || timeoutMs !== release.items.timeoutMs)
      throw new Error(`${name} serves items that are not those of release ${version}`);
    lines.push(`  ${name} serves release ${version}, ${provider}, ${timeoutMs} ms (${reason})`);
  }
  console.log(lines.join('\n'));
}

/** Restarts it at once, as a process manager would. */
async function killLeader(): Promise<void> {
  const { leader = '' } = await pageOf(names[0]!, (page) => page.leader !== undefined);
  console.log(`killing the leader, ${leader}`);
  await replicas.end(leader, 'SIGKILL');
  replicas.start(leader);
}

async function run(): Promise<void> {
  for (const name of names) replicas.start(name);
  for (const name of names) await pageOf(name, () => true);
  const urls = names.map((name) => `${replicas.url(name).replace('http', 'ws')}peers`);
  const client = await connect({ urls, cluster: { id: 'checkout', secret: replicas.secret } });
  try {
    const namespace = settingsIn(client);
    await rollOut(namespace, { reached: (step) => reached(namespace, step), killLeader });
    for await (const { sequence, actor, action } of namespace.audit())
      console.log(`audit ${sequence}: ${action} by ${actor}`);
    const { ok, problem } = await namespace.verifyAudit();
    if (!ok) throw new Error(`the audit chain is broken: ${problem}`);
    console.log('the audit chain verifies');
  } finally {
    await client.close();
  }
}

process.on('exit', () => {
  replicas.killAll();
  fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));
try {
  await run();
} catch (error) {
  console.error(String(error));
  process.exitCode = 1;
} finally {
  await Promise.all(names.map((name) => replicas.end(name, 'SIGTERM')));
}
