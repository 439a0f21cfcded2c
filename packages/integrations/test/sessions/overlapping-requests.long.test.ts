import { fork } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { SeededRandom } from '@coterie/raft/testing';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, onTestFinished, test } from 'vitest';

const seed = Number(process.env.COTERIE_SESSION_SEED ?? 1);
const steps = Number(process.env.COTERIE_SESSION_STEPS ?? 250);
const newPath = temporaryPaths();
const secret = 's'.repeat(32);

const logouts = ['logout', 'end the cookie and save', 'end the cookie'] as const;
type Action = 'login' | 'save' | 'save at once' | 'touch' | 'expire' | 'clear' | (typeof logouts)[number];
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
  /** It has created and saved its session. Express then saves only a further change, even with `resave`. */
  readonly isCreator?: true;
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
async function load(port: number, cookie = '', more: http.OutgoingHttpHeaders = {}): Promise<Finish> {
  const headers = { ...more, cookie, expect: '100-continue', 'content-type': 'application/x-action' };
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

/** An Express request that creates and saves a session, and goes on while others use it, as a streamed page does. */
async function create(port: number, value: number): Promise<Open> {
  const id = `created-${value}`;
  const signature = createHmac('sha256', secret).update(id).digest('base64').replace(/=+$/, '');
  const cookie = `connect.sid=${encodeURIComponent(`s:${id}.${signature}`)}`;
  const finish = await load(port, '', { 'x-new-id': id, 'x-new-value': value });
  return { session: { cookie, id, value, isLoggedOut: false }, loaded: value, finish, isCreator: true };
}

test.for([
  { framework: 'express', resave: false, maxAge: 3_600_000 },
  // express-session's way to ask for a cookie that ends with the browser.
  { framework: 'express', resave: false, maxAge: false },
  { framework: 'express', resave: true, storeOptions: { touchAfterMs: 60_000 } },
  { framework: 'fastify', maxAge: 3_600_000 },
  { framework: 'fastify', storeOptions: { touchAfterMs: 60_000 } },
])('overlapping requests of one session follow the model: %j', { timeout: 60_000 + 500 * steps }, async (settings) => {
  const dataDir = newPath();
  const ports = await Promise.all([0, 1, 2].map(() => startProcess({ ...settings, dataDir, secret })));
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

  async function finishOne({ session, loaded, finish, isCreator }: Open, action: Action): Promise<void> {
    const value = ++writes;
    await finish(action, value);
    if (loaded === undefined) return;
    if (action === 'logout') deleteKey(session.id);
    if (logouts.some((logout) => logout === action)) Object.assign(session, { value: undefined, isLoggedOut: true });
    else if (session.isLoggedOut) savesAfterLogout++;
    // Express saves a session that has only expired. Fastify's contract forbids that.
    else if (isExpress || session.value !== undefined) {
      if (action !== 'touch') session.value = value;
      else if (savesAlways && !isCreator) session.value = loaded;
    }
  }

  /** The request ends before the next step, so a framework that always saves cannot undo that step. */
  async function check(session: Session): Promise<void> {
    const { value } = await (await load(pick(ports), session.cookie))('touch');
    expect(value, history.slice(-20).concat(history[0]!).join('\n')).toBe(session.value);
  }

  let current = (await login(await load(pick(ports))))!;
  for (let step = 0; step < steps; step++) {
    // With fewer open requests, a save would rarely follow a logout.
    const kind = random.chance(open.length < 3 ? 0.7 : 0.2)
      ? 'load'
      : pick(['finish', 'finish', 'finish', 'finish', 'expire', 'clear', 'race', 'login'] as const);
    const request = kind === 'load' ? undefined : open.splice(Math.floor(random.next() * open.length), 1)[0];
    history.push(request === undefined ? 'load' : `${kind} a request that has loaded ${request.loaded}`);
    if (request === undefined && isExpress && current.value === undefined && random.chance(0.5)) {
      history.push('  and create a session');
      open.push(await create(pick(ports), ++writes));
      current = open.at(-1)!.session;
      sessions.push(current);
    } else if (request === undefined) {
      if (current.value === undefined && random.next() < 0.5) current = (await login(await load(pick(ports))))!;
      open.push({ session: current, loaded: current.value, finish: await load(pick(ports), current.cookie) });
    } else if (kind === 'finish') {
      // Express calls no store for a changed cookie of a session that the same request has saved first.
      const logout = pick(request.isCreator ? logouts.slice(0, -1) : logouts);
      const action = pick(['save', 'save at once', 'touch', logout] as const);
      history.push(`  with ${action}`);
      await finishOne(request, action);
    } else if (kind === 'expire') {
      open.push(request);
      await (
        await load(pick(ports))
      )('expire', request.session.id);
      deleteKey(request.session.id);
    } else if (kind === 'clear') {
      open.push(request);
      const finish = await load(pick(ports));
      await finish('clear');
      for (const session of sessions) Object.assign(session, { value: undefined, isLoggedOut: true });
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
