import { createConsole, type ConsoleOptions } from '@coterie/console';
import { openPeer, type Peer } from '@coterie/peer';
import { createConfig, createLocks } from '@coterie/recipes';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { AttemptLimiter } from '../src/access/attempt-limiter.js';
import { limits } from '../src/limits.js';
import { listen, openMember, secrets, visit, Visitor } from './served-console.js';

let peer: Peer;
beforeAll(async () => void (peer = await openMember()));
afterAll(() => peer.close());

describe('options', () => {
  it.each([
    [{ readonly: true }, 'did you mean readOnly'],
    [{ open: 'false' }, 'open must be true or false'],
    [{ open: true, authenticate: () => undefined }, 'cannot be combined'],
    [{ prefix: 'console' }, 'prefix must be a path'],
    [{ hosts: ['https://ops.example.com'] }, 'without a scheme'],
  ])('refuses %j', (options, message) => {
    expect(() => createConsole(peer, options as ConsoleOptions)).toThrow(message);
  });

  it('needs open: true for a peer without credentials, and a peer rather than a view', async () => {
    await using solo = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'test', solo: true } });
    expect(() => createConsole(solo)).toThrow('open must be true');
    expect(() => createConsole(solo.namespace('x/') as Peer, { open: true })).toThrow('peer must be');
  });
});

describe('paths', () => {
  it('serves under any prefix, and adds the trailing slash', async () => {
    const url = await listen(createConsole(peer, { open: true }));
    expect((await new Visitor(`${url}/any/where`).read('status')).name).toBe('a');
    expect((await new Visitor(url).send('GET', '/any/where?x')).headers.location).toBe('./where/');
  });

  it('leaves other paths to the application', async () => {
    const handler = createConsole(peer, { open: true, prefix: '/ops/' });
    const url = await listen((request, response) => handler(request, response, () => response.end('application')));
    for (const path of ['/', '/opsx', '/ops/other', '/console-api/status', '/x/ops/console.js'])
      expect((await new Visitor(url).send('GET', path)).body).toBe('application');
    expect((await new Visitor(`${url}/ops`).read('status')).name).toBe('a');
  });

  it('accepts a prefix that Express has already stripped as its mount path', async () => {
    const handler = createConsole(peer, { open: true, prefix: '/ops' });
    const url = await listen((request, response) => {
      const mounted = Object.assign(request, { originalUrl: request.url, url: request.url!.slice(4) || '/' });
      handler(mounted, response, () => response.writeHead(404).end());
    });
    expect((await new Visitor(`${url}/ops`).read('status')).name).toBe('a');
    expect((await new Visitor(url).send('GET', '/ops')).headers.location).toBe('./ops/');
  });
});

describe('sign-in', () => {
  it('is required, and its cookie works on another handler until it is signed out there', async () => {
    const [first, second] = [await visit(peer), await visit(peer)];
    await expect(first.read('cluster')).rejects.toThrow('401');
    const host = { host: 'localhost:8080' };
    const { headers } = await first.call('sign-in', { name: 'viewer', secret: `${secrets.viewer}\r\n` }, host);
    expect(headers['set-cookie']?.[0]).toMatch(/; HttpOnly; SameSite=Strict$/);
    expect(headers['content-security-policy']).toContain("default-src 'none'");
    const statusWith = async (cookie: string): Promise<number> =>
      (await second.call('status', {}, { ...host, cookie })).status;
    expect(await statusWith(first.cookie)).toBe(200);
    expect(await statusWith(first.cookie.replace('viewer', 'admin'))).toBe(401);
    await second.call('sign-out', {}, { ...host, cookie: first.cookie });
    expect(await statusWith(first.cookie)).toBe(401);
  });

  it('limits failures, even if a success comes between them', async () => {
    const visitor = await visit(peer);
    for (let attempt = 0; attempt < limits.signInFailures; attempt++) {
      await visitor.signIn('viewer');
      expect((await visitor.call('sign-in', { name: 'admin', secret: secrets.viewer })).status).toBe(401);
    }
    await expect(visitor.signIn('admin')).rejects.toThrow(/429.*try again in/);
  });

  it('counts each wrong cookie once as a failure, and keeps known sessions working at the limit', async () => {
    const [here, elsewhere] = [await visit(peer), await visit(peer)];
    const host = { host: 'localhost:8080' };
    for (const each of [here, elsewhere]) await each.call('sign-in', { name: 'viewer', secret: secrets.viewer }, host);
    await elsewhere.call('sign-in', { name: 'admin', secret: secrets.admin }, host);
    const statusWith = async (cookie: string): Promise<number> =>
      (await here.call('status', {}, { ...host, cookie })).status;
    const wrong = (at: number): string => here.cookie.slice(0, -43) + String(at).padStart(43, 'A');
    for (let at = 0; at < limits.signInFailures; at++)
      expect([await statusWith(wrong(at)), await statusWith(wrong(0))]).toEqual([401, 401]);
    // The answer must not reveal whether the signature is right.
    expect([await statusWith(wrong(-1)), await statusWith(elsewhere.cookie)]).toEqual([429, 429]);
    expect(await statusWith(here.cookie)).toBe(200);
  });

  it('accepts attempts again after the window, and tracks a bounded number of addresses', () => {
    let nowMs = 0;
    const limiter = new AttemptLimiter(() => nowMs);
    for (let at = 0; at < limits.signInAddresses; at++) limiter.fail(`address ${at}`);
    expect(() => limiter.check('another')).toThrow('too many');
    nowMs += limits.signInWindowMs;
    expect(() => limiter.check('another')).not.toThrow();
  });

  it('needs TLS or insecure when a local proxy serves a remote browser', async () => {
    const hosts = ['ops.example.com'];
    const signIn = async (scheme: string, insecure = false) =>
      (await visit(peer, { hosts, insecure })).call(
        'sign-in',
        { secret: secrets.cluster },
        { origin: `${scheme}://ops.example.com` },
      );
    expect((await signIn('http')).body).toContain('needs TLS');
    expect((await signIn('http', true)).status).toBe(200);
    expect((await signIn('https')).headers['set-cookie']?.[0]).toMatch(/; Secure$/);
  });
});

describe('other sites', () => {
  it('refuses unknown host names', async () => {
    const visitor = await visit(peer, { open: true, hosts: ['Ops.Example.com'] });
    const statusOf = async (host: string): Promise<number> => (await visitor.call('status', {}, { host })).status;
    for (const host of ['ops.example.com:80', 'localhost:1', '[::1]:1']) expect(await statusOf(host)).toBe(200);
    for (const host of ['other.example.com', '127.0.0.1.example.com']) expect(await statusOf(host)).toBe(403);
  });

  it('refuses their requests and downloads', async () => {
    const visitor = await visit(peer, { open: true });
    const put = { key: 'cross-site', text: 'x', ifRevision: 0 };
    const replies = [
      await visitor.send('POST', '/console-api/put', { 'content-type': 'text/plain' }, JSON.stringify(put)),
      await visitor.call('put', put, { origin: 'http://other.example.com' }),
      await visitor.call('put', put, { 'sec-fetch-site': 'same-site' }),
      await visitor.send('GET', '/console-api/backup'),
      await visitor.send('OPTIONS', '/console-api/put'),
    ];
    expect(replies.map(({ status }) => status)).toEqual([403, 403, 403, 403, 405]);
    expect(await peer.get('cross-site')).toBeUndefined();
  });
});

describe('roles', () => {
  it('limit a user to their prefix in every view', async () => {
    await peer.put('teams/billing/rate', '19');
    await peer.put('teams/search/token', 'private');
    await createLocks(peer).mutex('outside').acquire();
    const inside = await createLocks(peer.namespace('teams/billing/')).mutex('inside').acquire();
    const billing = await (await visit(peer)).signIn('billing');
    expect((await billing.read('keys', { prefix: 'teams/' })).items.map(({ key }) => key)).toEqual(['teams/billing/']);
    const place = {
      key: 'teams/search/token',
      prefix: 'teams/search/',
      namespace: 'n',
      service: 's',
      queue: 'q',
      state: 'waiting',
      name: 'a',
    };
    const reads = [
      'keys',
      'key',
      'changes',
      'locks',
      'elections',
      'jobs',
      'job',
      'queues',
      'queue',
      'queue-jobs',
      'queue-job',
      'failed-jobs',
      'services',
      'instances',
      'namespaces',
    ];
    for (const name of [...reads, 'namespace', 'items', 'releases', 'rollout', 'followers', 'audit', 'preview'])
      expect([name, (await billing.call(name, place)).status]).toEqual([name, 403]);
    for (const name of ['put', 'delete', 'release', 'publish', 'transfer', 'promote', 'demote', 'remove'])
      expect([name, (await billing.call(name, { ...place, ifRevision: 0, token: 1 })).status]).toEqual([name, 403]);
    for (const name of ['pause-queue', 'resume-queue', 'drain-queue', 'cancel-job', 'retry-job', 'remove-job'])
      expect([name, (await billing.call(name, place)).status]).toEqual([name, 403]);
    expect((await billing.send('GET', '/console-api/backup', { 'sec-fetch-site': 'same-origin' })).status).toBe(403);
    await billing.act('release', { scope: 'teams/billing/', name: 'inside', token: inside.token });
    await expect
      .poll(() => String(inside.signal.reason), { timeout: 20_000 })
      .toContain('force-released by billing in the console');
  });

  it('come from the authenticate hook, which replaces sign-in', async () => {
    await createConfig(peer)
      .namespace('pay/prod')
      .draft()
      .then((draft) => draft.set('a', 1).publish({ author: 'x' }));
    const users: Record<string, unknown> = {
      ann: { name: 'ann', roles: { '~config/pay%2Fprod/': 'read' } },
      wrong: true,
    };
    const visitor = await visit(peer, {
      authenticate: async ({ headers }) => users[String(headers['x-user'])] as never,
    });
    const as = (user: string) => visitor.call('namespaces', {}, { 'x-user': user });
    expect(JSON.parse((await as('ann')).body).items).toMatchObject([{ name: 'pay/prod', writable: false }]);
    expect((await as('bob')).status).toBe(401);
    expect((await as('wrong')).body).toContain('authenticate must return a user');
    await expect(visitor.signIn('cluster')).rejects.toThrow('404');
  });

  it.each([
    [{ name: 'ann', roles: ['admin'] }, 400, 'authenticate().roles must be an object'],
    [{ name: 'ann', roles: null }, 400, 'authenticate().roles must be an object'],
    [{ name: 'ann', roles: { '': 'readwrite' } }, 400, 'must be one of read, write, admin'],
    [{ name: 'ann', roles: { 'a/': 'read' }, allow: () => true }, 400, 'needs either roles'],
    [{ name: 'ann', role: 'admin' }, 400, 'needs either roles'],
    ['', 401, 'not signed in'],
  ])("are validated like an account's if the hook returns %j", async (user, status, message) => {
    const visitor = await visit(peer, { authenticate: () => user as never });
    expect(await visitor.call('cluster')).toMatchObject({ status, body: expect.stringContaining(message) });
  });

  it("are checked before the schema sees a reader's edits together with the secrets", async () => {
    const validate = vi.fn((value: unknown) => ({ value }));
    const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
    const viewer = await (await visit(peer, { config: { schema } as never })).signIn('viewer');
    const draft = { namespace: 'n', expect: 0, edits: [{ key: 'a', json: '1' }], name: 'g', rules: [{ percent: 1 }] };
    for (const name of ['publish', 'start-gray']) expect((await viewer.call(name, draft)).status).toBe(403);
    expect(validate).not.toHaveBeenCalled();
  });

  it('do not override read-only mode', async () => {
    const visitor = await (await visit(peer, { readOnly: true })).signIn('cluster');
    await expect(visitor.act('put', { key: 'k', ifRevision: 0 })).rejects.toThrow(/403.*read-only/);
    expect((await visitor.read('key', { key: 'k' })).writable).toBe(false);
  });
});
