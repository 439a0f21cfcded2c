import { fork } from 'node:child_process';
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { SeededRandom } from '@coterie/raft/testing';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, onTestFinished, test } from 'vitest';

const seed = Number(process.env.COTERIE_SESSION_SEED ?? 1);
const steps = Number(process.env.COTERIE_SESSION_STEPS ?? 250);
const newPath = temporaryPaths();

type Action = 'login' | 'save' | 'save at once' | 'touch' | 'logout' | 'expire';
type Answer = { readonly cookie: string | undefined; readonly id: string; readonly value: number | undefined };
type Finish = (action: Action, value?: number | string) => Promise<Answer>;

/** What the model knows of one cookie. */
interface Session {
  readonly cookie: string;
  readonly id: string;
  value: number | undefined;
  isLoggedOut: boolean;
}

/** A request that has loaded its session, and waits. */
interface Open {
  readonly session: Session;
  readonly loaded: number | undefined;
  readonly finish: Finish;
}

async function startProcess(settings: object): Promise<number> {
  const child = fork(new URL('server.mjs', import.meta.url), [JSON.stringify(settings)], { execArgv: [] });
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  const [address] = (await Promise.race([once(child, 'message'), exited])) as [AddressInfo];
  return address.port;
}

/** Like a browser that follows a redirect, it goes on as soon as it has the headers. */
async function load(port: number, cookie = ''): Promise<Finish> {
  const headers = { cookie, expect: '100-continue', 'content-type': 'application/x-action' };
  const request = http.request({ host: '127.0.0.1', port, method: 'POST', headers, agent: false });
  request.on('error', () => undefined).flushHeaders();
  await once(request, 'continue');
  return async (action, value) => {
    const [response] = (await once(request.end(JSON.stringify({ action, value })), 'response')) as [
      http.IncomingMessage,
    ];
    response.on('error', () => undefined).resume();
    expect(response.statusCode).toBe(302);
    const seen = JSON.parse(response.headers['x-session'] as string) as Answer;
    return { ...seen, cookie: response.headers['set-cookie']?.at(-1)?.split(';')[0] };
  };
}

test.for([
  { framework: 'express', resave: false, maxAge: 3_600_000 },
  { framework: 'express', resave: true, storeOptions: { touchAfterMs: 60_000 } },
  { framework: 'fastify', maxAge: 3_600_000 },
  { framework: 'fastify', storeOptions: { touchAfterMs: 60_000 } },
])('overlapping requests of one session follow the model: %j', { timeout: 60_000 + 500 * steps }, async (settings) => {
  const dataDir = newPath();
  const ports = await Promise.all([0, 1, 2].map(() => startProcess({ ...settings, dataDir })));
  const random = new SeededRandom(seed);
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random.next() * choices.length)]!;
  const isExpress = settings.framework === 'express';
  const savesAlways = !isExpress || settings.resave === true;
  const history = [`COTERIE_SESSION_SEED=${seed}`];
  const open: Open[] = [];
  const sessions: Session[] = [];
  let writes = 0;
  let savesAfterLogout = 0;

  async function login(finish: Finish): Promise<Session | undefined> {
    const { cookie, id, value } = await finish('login', ++writes);
    if (value !== writes) return undefined;
    sessions.push({ cookie: cookie!, id, value, isLoggedOut: false });
    return sessions.at(-1);
  }

  /** Fastify keeps the key at a login, so the logout or expiry of an earlier cookie also ends the later ones. */
  function deleteKey(id: string): void {
    for (const session of sessions) if (session.id === id) session.value = undefined;
  }

  async function finishOne({ session, loaded, finish }: Open, action: Action): Promise<void> {
    const value = ++writes;
    await finish(action, value);
    if (loaded === undefined) return;
    if (action === 'logout') deleteKey(session.id);
    if (action === 'logout') Object.assign(session, { value: undefined, isLoggedOut: true });
    else if (session.isLoggedOut) savesAfterLogout++;
    // Express saves a session that has only expired. Fastify's contract forbids that.
    else if (isExpress || session.value !== undefined) {
      if (action !== 'touch') session.value = value;
      else if (savesAlways) session.value = loaded;
    }
  }

  /** The request ends before the next step, so a framework that always saves cannot undo that step. */
  async function check(session: Session): Promise<void> {
    const { value } = await (await load(pick(ports), session.cookie))('touch');
    expect(value, history.slice(-20).concat(history[0]!).join('\n')).toBe(session.value);
  }

  let current = (await login(await load(pick(ports))))!;
  for (let step = 0; step < steps; step++) {
    const kind = pick(['load', 'load', 'load', 'finish', 'finish', 'finish', 'expire', 'race', 'login'] as const);
    const request = kind === 'load' ? undefined : open.splice(Math.floor(random.next() * open.length), 1)[0];
    history.push(request === undefined ? 'load' : `${kind} a request that has loaded ${request.loaded}`);
    if (request === undefined) {
      if (current.value === undefined && random.next() < 0.5) current = (await login(await load(pick(ports))))!;
      open.push({ session: current, loaded: current.value, finish: await load(pick(ports), current.cookie) });
    } else if (kind === 'finish') {
      const action = pick(['save', 'save at once', 'touch', 'logout'] as const);
      history.push(`  with ${action}`);
      await finishOne(request, action);
    } else if (kind === 'expire') {
      open.push(request);
      await (
        await load(pick(ports))
      )('expire', request.session.id);
      deleteKey(request.session.id);
    } else if (kind === 'race' && request.loaded !== undefined) {
      const others = open.splice(0).filter(({ session }) => session === request.session);
      await Promise.all([...others.map(({ finish }) => finish('save', ++writes)), finishOne(request, 'logout')]);
    } else {
      const next = await login(request.finish);
      if (isExpress || request.session.value !== undefined) expect(next).toBeDefined();
      if (next !== undefined && request.loaded !== undefined)
        Object.assign(request.session, { value: undefined, isLoggedOut: true });
      current = next ?? current;
    }
    await check(current);
    if (request !== undefined) await check(request.session);
  }
  expect(savesAfterLogout).toBeGreaterThan(0);
});
