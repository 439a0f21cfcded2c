// Three processes, each with a member and an application, which a test calls by name.
import { fork, type ChildProcess } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { openPeer, type Peer, type PeerOptions } from 'coterie';

type Calls = Record<string, (...args: never[]) => unknown>;
type Remote<T extends Calls> = { [K in keyof T]: (...args: Parameters<T[K]>) => Promise<Awaited<ReturnType<T[K]>>> };

/** One process, as the test sees it. */
export interface Member<T extends Calls> {
  readonly name: string;
  readonly call: Remote<T>;
  kill(): Promise<void>;
}

/** A hang margin for a busy machine. */
export const timeout = 180_000;

/** Starts `program` three times. The leader comes first, so that a test can kill it. */
export async function startCluster<T extends Calls>(t: TestContext, program: URL) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-adapters-'));
  const ports = await freePorts(3);
  const names = ['a', 'b', 'c'];
  const peers = Object.fromEntries(names.map((name, i) => [name, `ws://127.0.0.1:${ports[i]!}`]));
  const cluster = { id: 'adapters', secret: 'the secret of this test', peers };
  const children = names.map((name, i) => {
    const options = { name, dataDir: path.join(folder, name), listen: { host: '127.0.0.1', port: ports[i] }, cluster };
    return fork(program, [JSON.stringify(options)], { serialization: 'advanced' });
  });
  t.after(async () => {
    await Promise.all(children.map(kill));
    fs.rmSync(folder, { recursive: true });
  });
  const members = await Promise.all(children.map((child, i) => memberOf<T & { leads(): boolean }>(names[i]!, child)));
  const leads = await Promise.all(members.map(({ call }) => (call.leads as () => Promise<boolean>)()));
  members.unshift(...members.splice(leads.indexOf(true), 1));
  return { folder, members: members as [Member<T>, Member<T>, Member<T>] };
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.kill('SIGKILL')) await once(child, 'exit');
}

async function memberOf<T extends Calls>(name: string, child: ChildProcess): Promise<Member<T>> {
  const replies = new EventEmitter().setMaxListeners(0);
  const exit = new AbortController();
  child.on('message', ([id, reply]: [string, unknown]) => replies.emit(id, reply));
  child.on('exit', (code, signal) => exit.abort(new Error(`${name} exited with ${signal ?? code ?? ''}`)));
  const exited = once(exit.signal, 'abort').then(() => ({ error: exit.signal.reason }));
  const replyTo = async (id: string): Promise<unknown> => {
    const reply = await Promise.race([once(replies, id).then(([each]) => each), exited]);
    if ('error' in reply) throw reply.error;
    return reply.result;
  };
  await replyTo('ready');
  let calls = 0;
  const send = (method: string, args: unknown[]): Promise<unknown> => {
    const id = String(calls++);
    child.send([id, method, args], () => {});
    return replyTo(id);
  };
  const get =
    (_: unknown, method: string) =>
    (...args: unknown[]) =>
      send(method, args);
  return { name, call: new Proxy({}, { get }) as Remote<T>, kill: () => kill(child) };
}

/** In a process of `startCluster`: opens its member, starts the application, and answers the test's calls. */
export async function serve(start: (kv: Peer, options: PeerOptions) => Promise<Calls>): Promise<void> {
  process.on('disconnect', () => process.exit());
  const options = JSON.parse(process.argv[2]!) as PeerOptions;
  const kv = await openPeer(options);
  await kv.ready({ timeoutMs: timeout });
  const calls: Calls = { ...(await start(kv, options)), leads: async () => (await kv.status()).role === 'leader' };
  const answer = async (method: string, args: never[]): Promise<object> => {
    try {
      return { result: await calls[method]!(...args) };
    } catch (error) {
      return { error: new Error(`${method}: ${String(error)}`) };
    }
  };
  process.on('message', ([id, method, args]: [string, string, never[]]) => {
    void answer(method, args).then((reply) => process.send!([id, reply]));
  });
  process.send!(['ready', {}]);
}

/** Repeats a check until it passes, or throws its last error after a minute. */
export async function eventually<T>(check: () => T | Promise<T>): Promise<T> {
  const deadline = performance.now() + 60_000;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > deadline) throw error;
      await sleep(50);
    }
  }
}
