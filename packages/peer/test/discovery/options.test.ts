import fs from 'node:fs';
import { createServer } from 'node:http';
import os, { type NetworkInterfaceInfo } from 'node:os';
import path from 'node:path';
import { checkName } from '@coterie/kv';
import { describe, expect, test } from 'vitest';
import { completeOptions } from '../../src/discovery/replica-defaults.js';
import { openPeer } from '../../src/index.js';
import { parseDnsName, serviceNameOf } from '../../src/options/dns-name.js';
import { defaultName, withBoundPort } from '../../src/options/host-defaults.js';

const dns = 'orders.test:7001';
const kv = { withEncoding: () => undefined };

function host(hostname: string, ...addresses: string[]): NonNullable<Parameters<typeof completeOptions>[1]> {
  const interfaces = ['127.0.0.1', ...addresses].map(
    (address, i) =>
      ({ address, family: address.includes(':') ? 'IPv6' : 'IPv4', internal: i === 0 }) as NetworkInterfaceInfo,
  );
  return { hostname, interfaces };
}

/** Only checks and completes the options, so nothing is bound or resolved. */
async function complete(options: object, facts = host('web-0', 'fe80::1', 'fd00::4', '10.0.0.4')): Promise<string> {
  const given = {
    dataDir: ':memory:',
    listen: { port: 7001 },
    cluster: { id: 'orders', dns, insecure: true },
    ...options,
  };
  const { name, advertise } = await completeOptions(given, facts);
  return `${name} ${advertise}`;
}

describe('invalid discovery options are refused with ERR_INVALID_ARGUMENT', () => {
  test.each([
    ['cluster.dns', { dns: '' }, /SRV name .* or host:port/],
    ['cluster.dns', { dns: 'ws://orders.test:7001' }, /host:port/],
    ['cluster.dns', { dns: ['orders.test'] }, /host:port/],
    ['cluster.dns', { dns: '10.0.0.1:7001' }, /cluster\.join/],
    ['cluster.dns', { dns: 'orders.test:0' }, /1 to 65535/],
    ['cluster.dns', { dns: '_c._tcp.orders.test:7001' }, /remove ':7001'/],
    ['cluster.dnsServers', { dns, dnsServers: '127.0.0.1' }, /list of IP addresses/],
    ['cluster.dnsServers', { dns, dnsServers: [] }, /list of IP addresses/],
    ['cluster.dnsServers[1]', { dns, dnsServers: ['[::1]:53', 'dns.test'] }, /IP address/],
    ['cluster.dnsServers[0]', { dns, dnsServers: ['127.0.0.1:0'] }, /IP address/],
    ['cluster.dnsServers', { discovery: { kv, token: 't' }, dnsServers: ['::1'] }, /without cluster\.dns/],
    ['cluster.expect', { dns, expect: 0 }, /1 to 9/],
    ['cluster.expect', { dns, expect: 10 }, /1 to 9/],
    ['cluster.expect', { dns, expect: '3' }, /Number\(\)/],
    ['cluster.expect', { join: ['ws://127.0.0.1:1'], expect: 3 }, /without cluster\.dns or cluster\.discovery/],
    ['cluster.discovery', { discovery: 'token' }, /must be an object/],
    ['cluster.discovery.kv', { discovery: { token: 't' } }, /must be a Kv/],
    ['cluster.discovery.kv', { discovery: { kv: Promise.resolve(kv), token: 't' } }, /await it/],
    ['cluster.discovery.token', { discovery: { kv, token: 'a/b' } }, /letters/],
    ['cluster.discovery.tokn', { discovery: { kv, tokn: 't' } }, /did you mean cluster\.discovery\.token/],
    ['cluster', { dns, discovery: { kv, token: 't' } }, /only one of/],
    ['cluster', { dns, join: ['ws://127.0.0.1:1'] }, /only one of/],
  ])('%s is named in the error for the cluster options %j', async (argument, cluster, message) => {
    await expect(complete({ cluster: { id: 'orders', ...cluster } })).rejects.toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
      argument,
      message: expect.stringMatching(message),
    });
  });

  test.each([
    ['name', 'empty', { name: '' }],
    ['name', 'null', { name: null }],
    [
      'name',
      'missing with a static peer list',
      { cluster: { id: 'orders', peers: { a: 'ws://127.0.0.1:1' }, join: ['ws://127.0.0.1:1'] } },
    ],
    [
      'advertise',
      'missing with a server that does not listen yet',
      { listen: { server: createServer(), path: '/coterie' }, cluster: { id: 'orders', dns, secret: 's'.repeat(16) } },
    ],
    ['advertise', 'a remote ws: URL without security', { advertise: 'ws://a.test:1', cluster: { id: 'orders', dns } }],
    [
      'cluster.secret',
      'missing with TLS certificates',
      { listen: { port: 7001, tls: { cert: 'c', key: 'k', ca: 'a' } } },
    ],
    ['cluster.dns', 'combined with a custom transport', { listen: undefined, transport: { start: () => undefined } }],
  ])('%s is named in the error if it is %s', async (argument, _what, options) => {
    await expect(complete(options)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
  });
});

describe("a peer's default name and advertised address", () => {
  test.each([
    [{ port: 7001 }, 'web-0-7001 ws://127.0.0.1:7001'],
    [{ port: 7002, host: '0.0.0.0' }, 'web-0-7002 ws://10.0.0.4:7002'],
    [{ port: 7001, host: '::', tls: { cert: 'c', key: 'k' } }, 'web-0-7001 wss://10.0.0.4:7001'],
    [{ port: 7001, host: '127.0.0.2' }, 'web-0-127.0.0.2-7001 ws://127.0.0.2:7001'],
    [{ port: 7001, host: 'fd00::4' }, 'web-0-fd00-4-7001 ws://[fd00::4]:7001'],
  ])('are derived from the host, port and TLS setting of the listen option %j', async (listen, expected) => {
    expect(await complete({ listen })).toBe(expected);
  });

  test('also apply with cluster.join, and explicit values override them', async () => {
    const cluster = { id: 'orders', join: ['ws://10.0.0.1:7001'], insecure: true };
    expect(await complete({ cluster, listen: { port: 7001, host: '0.0.0.0' } })).toBe('web-0-7001 ws://10.0.0.4:7001');
    expect(await complete({ name: 'a', advertise: 'ws://a.test:1' })).toBe('a ws://a.test:1');
  });

  test('use IPv6 on a host without IPv4, if the peer listens on it', async () => {
    const facts = host('web-0', 'fe80::1', 'fd00::4');
    expect(await complete({ listen: { port: 1, host: '::' } }, facts)).toBe('web-0-1 ws://[fd00::4]:1');
    await expect(complete({ listen: { port: 1, host: '0.0.0.0' } }, facts)).rejects.toThrow("use '::'");
  });

  test('keep the name that is stored in the data directory', async () => {
    const dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-name-'));
    try {
      await (await openPeer({ name: 'old-host-7001', dataDir, cluster: { id: 'orders', solo: true } })).close();
      expect(await complete({ dataDir })).toBe('old-host-7001 ws://127.0.0.1:7001');
    } finally {
      fs.rmSync(dataDir, { recursive: true, force: true, maxRetries: 5 });
    }
  });

  test('use the port that the system assigns if listen.port is 0', async () => {
    const [, url = ''] = (await complete({ listen: { port: 0, host: '0.0.0.0' } })).split(' ');
    expect(withBoundPort(url, 'ws://localhost:4321')).toBe('ws://10.0.0.4:4321');
    expect(withBoundPort('ws://[fd00::0]:80/c', 'ws://localhost:4321/c')).toBe('ws://[fd00::0]:80/c');
  });

  test('have a valid, distinct name for empty, non-ASCII and very long host names', () => {
    const hostnames = ['', "Ann's Mac", '東京', '大阪', `${'x'.repeat(200)}1`, `${'x'.repeat(200)}2`, '_db'];
    const names = hostnames.map((hostname) => defaultName(host(hostname), ['7001']));
    for (const name of names) checkName('name', name);
    expect(new Set(names).size).toBe(hostnames.length);
  });

  test('use cluster.dns without its SRV labels or port as the name for a shared certificate', () => {
    const names = ['_coterie._tcp.orders.test.', 'orders.test:7001'].map((name) => serviceNameOf(parseDnsName(name)));
    expect(names).toEqual(['orders.test', 'orders.test']);
  });
});
