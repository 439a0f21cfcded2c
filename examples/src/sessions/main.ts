// Starts three replicas of the shop in app.ts, uses them like a browser behind a load balancer, and kills one.
import { type ChildProcess, fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '../demo/free-ports.js';

const patienceMs = 60_000;
const names = ['a', 'b', 'c'];
const ports = await freePorts(names.length);
const address = (name: string): string => `127.0.0.1:${ports[names.indexOf(name)]}`;
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-sessions-'));
const shared = {
  PEERS: names.map((name) => `${name}=ws://${address(name)}/peers`).join(),
  CLUSTER_SECRET: randomBytes(32).toString('hex'),
  SESSION_SECRET: randomBytes(32).toString('hex'),
};
const replicas = new Map<string, ChildProcess>();
let cookie = '';

interface Answer {
  readonly status: number;
  readonly user?: string;
  readonly leader?: boolean;
  readonly price?: number;
  readonly loads?: number;
}

function start(name: string): void {
  const own = { NAME: name, PORT: `${ports[names.indexOf(name)]}`, DATA: path.join(folder, name) };
  const execArgv = ['--import', new URL('../job-runner/end-with-parent.js', import.meta.url).href];
  replicas.set(
    name,
    fork(new URL('./app.js', import.meta.url), { env: { ...process.env, ...shared, ...own }, execArgv }),
  );
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.kill('SIGKILL')) await once(child, 'exit');
}

async function call(name: string, method: string, route: string, body?: object): Promise<Answer> {
  const headers = { cookie, 'content-type': 'application/json' };
  const response = await fetch(`http://${address(name)}${route}`, {
    method,
    headers,
    body: body ? JSON.stringify(body) : null,
  });
  cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie;
  return { status: response.status, ...((await response.json()) as object) };
}

/**
 * Repeats a GET while the replica is starting, the cluster is electing a leader, or the answer is not the wanted one.
 */
async function get(name: string, route: string, wanted = (_: Answer) => true): Promise<Answer> {
  for (const until = performance.now() + patienceMs; performance.now() < until;) {
    const answer = await call(name, 'GET', route).catch(() => undefined);
    if (answer !== undefined && answer.status !== 503 && wanted(answer)) return answer;
    await sleep(50);
  }
  throw new Error(`${name} did not answer ${route} as expected within ${patienceMs} ms`);
}

async function show(title: string, on: readonly string[], ask: (name: string) => Promise<unknown>): Promise<void> {
  const answers: unknown[] = [];
  for (const name of on) answers.push(await ask(name));
  console.log(`${title}: ${answers.join(', ')}`);
}

const user = (name: string) => get(name, '/me').then((answer) => answer.user ?? answer.status);
const order = async (name: string) => (await call(name, 'POST', '/orders')).status;

async function findLeader(): Promise<string> {
  for (const until = performance.now() + patienceMs; performance.now() < until;) {
    for (const name of names) if ((await get(name, '/ready')).leader === true) return name;
    await sleep(50);
  }
  throw new Error(`no leader within ${patienceMs} ms`);
}

try {
  for (const name of names) start(name);
  await Promise.all(names.map((name) => get(name, '/ready')));

  await show('before the login', names, user);
  await call('a', 'POST', '/login/ann');
  await show('after a login on a', names, user);
  await show('seven orders, spread over all replicas', [...names, ...names, 'a'], order);

  await call('a', 'PUT', '/prices/tea', { price: 10 });
  // A replica applies an invalidation a few milliseconds after the write.
  const loads = new Map<string, number>();
  const price = (expected: number) => async (name: string) => {
    const answer = await get(name, '/prices/tea', ({ price }) => price === expected);
    loads.set(name, answer.loads!);
    return answer.price;
  };
  // Not the total, because a first read that overlaps the invalidation loads twice.
  const newLoads = async (name: string) => (await get(name, '/prices/tea')).loads! - loads.get(name)!;
  await show('the price', names, price(10));
  await show('loads for reading it again', names, newLoads);
  await call('c', 'PUT', '/prices/tea', { price: 12 });
  await show('the price after a change on c', names, price(12));

  const leader = await findLeader();
  const others = names.filter((name) => name !== leader);
  console.log(`killing the leader, ${leader}`);
  await kill(replicas.get(leader)!);
  await show('on the other replicas', others, user);
  await show('another order', others.slice(0, 1), order);
  start(leader);
  await show('after its restart', names, user);

  await call('b', 'POST', '/logout');
  await show('after a logout on b', names, user);
} finally {
  await Promise.all([...replicas.values()].map(kill));
  fs.rmSync(folder, { recursive: true, force: true });
}
