import { readFileSync } from 'node:fs';
import { Agent, get, request } from 'node:https';
import { fileURLToPath } from 'node:url';
import { credentials } from '@grpc/grpc-js';
import { describe, expect, it } from 'vitest';
import { serveEtcd, type EtcdOptions } from '../src/index.js';
import { EtcdClient, etcdStatus, openSolo, serve, type Message } from './gateway.js';

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../transport-ws/test/fixtures/${name}`, import.meta.url));
const tls = { certFile: fixture('n1.crt'), keyFile: fixture('n1.key'), caFile: fixture('ca.crt') };
const ca = readFileSync(tls.caFile);
const certificateOf = (name: string) =>
  credentials.createSsl(ca, readFileSync(fixture(`${name}.key`)), readFileSync(fixture(`${name}.crt`)));

const secret = 'a secret that is long enough for a client';
const clients = {
  app: { secret, roles: { 'app/': 'write', 'config/': 'read' } },
  n2: { secret: `${secret} too`, roles: { 'n2/': 'write' } },
} as const;
const denied = etcdStatus(7, 'permission denied');
const anonymous = etcdStatus(3, 'user name is empty');

describe('access', () => {
  it('refuses to start without authentication, with passwords in clear text beyond loopback, or with a bad option', async () => {
    const [bare, secured] = [await openSolo(), await openSolo({ clients })];
    const refuses = (peer: typeof bare, options: object, argument: string) =>
      expect(serveEtcd(peer, { port: 0, ...options })).rejects.toMatchObject({
        code: 'ERR_INVALID_ARGUMENT',
        argument,
      });
    await refuses(bare, {}, 'open');
    await refuses(bare, { open: 'false' }, 'open');
    await refuses(secured, { host: '0.0.0.0' }, 'tls');
    await refuses(secured, { tls: { ...tls, keyFile: fixture('n2.key') } }, 'tls');
    await refuses(secured, { tls: { ...tls, caFile: undefined, requireClientCert: true } }, 'tls.ca');
    await refuses(secured, { limits: { watchs: 1 } }, 'limits.watchs');
    await refuses(secured, { advertise: 'localhost:2379' }, 'advertise');
    await refuses(secured.namespace('a/') as typeof bare, {}, 'peer');
    const { port } = await serveEtcd(secured, { port: 0 } satisfies EtcdOptions);
    await expect(serveEtcd(secured, { port })).rejects.toMatchObject({ code: 'ERR_LISTEN' });
  });

  it("applies an account's roles to every key of a request", async () => {
    const { client, peer } = await serve({}, { clients });
    await peer.put('secret', 'x');
    for (const method of ['KV/Range', 'Cluster/MemberList', 'Maintenance/Status', 'Lease/LeaseLeases'])
      await expect(client.call(method, { key: 'app/a' })).rejects.toMatchObject(anonymous);
    await expect(client.login('app', 'wrong')).rejects.toThrow('authentication failed, invalid user ID or password');
    await client.login('app', `${secret}\r\n`);
    await client.call('KV/Put', { key: 'app/a' });
    await client.call('KV/Range', { key: 'config/', range_end: 'config0' });
    const hidden = { request_txn: { failure: [{ request_range: { key: 'secret', revision: 2 } }] } };
    const forbidden: [string, Message][] = [
      ['KV/Range', { key: 'app/', range_end: '\0' }],
      ['KV/Put', { key: 'config/a' }],
      ['KV/Put', { key: 'missing', ignore_value: true }],
      ['KV/DeleteRange', { key: 'app/', range_end: 'app1' }],
      ['KV/Txn', { compare: [{ key: 'secret' }] }],
      ['KV/Txn', { success: [{ request_put: { key: 'app/a' } }], failure: [hidden] }],
      ['KV/Compact', { revision: 2 }],
      ['Lease/LeaseLeases', {}],
      ...['Add', 'Remove', 'Update', 'Promote'].map((name): [string, Message] => [`Cluster/Member${name}`, {}]),
      ['Maintenance/MoveLeader', { targetID: 1 }],
    ];
    for (const [method, request] of forbidden)
      await expect(client.call(method, request), method).rejects.toMatchObject(denied);
    expect(await client.stream().ask({ create_request: { key: 'app/', range_end: '\0' } })).toMatchObject({
      cancel_reason: 'rpc error: code = PermissionDenied desc = etcdserver: permission denied',
    });
  });

  it("protects a lease from another account's requests", async () => {
    const { client, gateway } = await serve({}, { clients });
    await client.login('app', secret);
    const other = await new EtcdClient(gateway.port).login('n2', clients.n2.secret);
    const { ID } = await client.call('Lease/LeaseGrant', { TTL: 100 });
    await client.call('KV/Put', { key: 'app/a', lease: ID });
    await expect(other.call('KV/Put', { key: 'n2/a', lease: ID })).rejects.toMatchObject(denied);
    await expect(other.call('Lease/LeaseTimeToLive', { ID, keys: true })).rejects.toMatchObject(denied);
    await expect(other.call('Lease/LeaseRevoke', { ID })).rejects.toMatchObject(denied);
    await expect(other.stream('Lease/LeaseKeepAlive').ask({ ID })).rejects.toMatchObject(denied);
    expect(await client.call('Lease/LeaseRevoke', { ID })).toMatchObject({ header: { revision: 3 } });
  });

  it('accepts a token on any member with the same secret, until it expires or the secret is removed', async () => {
    const { client, peer } = await serve({}, { clients });
    const [token] = (await client.login('app', secret)).metadata.get('token') as [string];
    const useAt = async (secrets: string[], given = token) => {
      const other = await serve({}, { clients: { app: { ...clients.app, secret: secrets } } });
      other.client.metadata.set('authorization', `Bearer ${given}`);
      return other.client.call('KV/Put', { key: 'app/a' });
    };
    const invalid = etcdStatus(16, 'invalid auth token');
    await useAt([`new ${secret}`, secret]);
    await expect(useAt([`new ${secret}`])).rejects.toMatchObject(invalid);
    await expect(useAt([secret], token.replace('app.', 'app.9'))).rejects.toMatchObject(invalid);
    const brief = new EtcdClient((await serveEtcd(peer, { port: 0, limits: { tokenTtlMs: 1 } })).port);
    await brief.login('app', secret);
    await new Promise((resolve) => setTimeout(resolve, 5));
    expect(await brief.stream().ask({ create_request: { key: 'app/a' } })).toMatchObject({
      ...{ watch_id: -1, created: true, canceled: true },
      cancel_reason: 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token',
    });
  });

  it('takes the account from a trusted client certificate, and serves JSON on the same TLS port', async () => {
    const { port } = await serveEtcd(await openSolo({ clients }), { port: 0, tls });
    const putAs = (name: string, key = 'n2/a') => new EtcdClient(port, certificateOf(name)).call('KV/Put', { key });
    await putAs('n2');
    await expect(putAs('n2', 'app/a')).rejects.toMatchObject(denied);
    await expect(putAs('n3')).rejects.toMatchObject(denied);
    await expect(putAs('n2-foreign')).rejects.toMatchObject(anonymous);
    await (await new EtcdClient(port, credentials.createSsl(ca)).login('app', secret)).call('KV/Put', { key: 'app/a' });
    const likeCurl = {
      host: '127.0.0.1',
      port,
      path: '/version',
      ca,
      servername: 'n1',
      ALPNProtocols: ['h2', 'http/1.1'],
    };
    const status = await new Promise((resolve, reject) => {
      get({ ...likeCurl, agent: false }, (response) => resolve(response.resume().statusCode)).on('error', reject);
    });
    expect(status).toBe(200);
  });

  it("does not let a manager give a member an address that the manager's certificate is valid for", async () => {
    const peer = await openSolo({ clients: { n2: { manage: true, secret } } });
    const { port } = await serveEtcd(peer, { port: 0, tls });
    const client = new EtcdClient(port, certificateOf('n2'));
    const { members } = await client.call('Cluster/MemberList', { linearizable: true });
    const [{ ID }] = members as [Message];
    for (const method of ['Cluster/MemberAdd', 'Cluster/MemberUpdate']) {
      await expect(client.call(method, { ID, peerURLs: ['https://n2:2380'] })).rejects.toMatchObject(denied);
      await expect(client.call(method, { ID, peerURLs: ['https://n3:2380'] })).rejects.toThrow(/solo/);
    }
  });

  it('gives any trusted certificate full access when there are no accounts', async () => {
    const { port } = await serveEtcd(await openSolo(), { port: 0, tls });
    await new EtcdClient(port, certificateOf('n3')).call('KV/Put', { key: 'a' });
    await expect(new EtcdClient(port, certificateOf('n3-foreign')).call('KV/Put', { key: 'a' })).rejects.toMatchObject(
      anonymous,
    );
  });

  it('does not mistake a resumed TLS session for a client certificate', async () => {
    const { port } = await serveEtcd(await openSolo(), { port: 0, tls });
    // The agent opens a connection for each request, and resumes the previous session.
    const target = {
      host: '127.0.0.1',
      port,
      path: '/v3/kv/put',
      method: 'POST',
      ca,
      servername: 'n1',
      agent: new Agent(),
    };
    const put = () =>
      new Promise((resolve, reject) => {
        const sent = request(target, (response) => resolve(response.resume().statusCode));
        sent.on('error', reject).end('{"key":"YQ=="}');
      });
    expect([await put(), await put()]).toEqual([400, 400]);
  });

  it('refuses browser pages unless their origin is listed', async () => {
    const { gateway, peer } = await serve({ origins: ['https://ops.example'] });
    const from = (origin: string, method = 'POST') =>
      fetch(`${gateway.url}/v3/kv/put`, { method, headers: { origin }, body: '{"key":"YQ=="}' });
    for (const origin of ['https://other.example', 'null', gateway.url]) expect((await from(origin)).status).toBe(403);
    expect(await peer.get('a')).toBeUndefined();
    expect((await from('https://ops.example', 'OPTIONS')).status).toBe(204);
    expect((await from('https://ops.example')).headers.get('access-control-allow-origin')).toBe('https://ops.example');
    expect(await peer.get('a')).toBeDefined();
  });
});
