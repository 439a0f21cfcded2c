import { Dnsmasq, hasDnsmasq } from '@coterie/examples/dnsmasq';
import { expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { DnsSource } from '../../src/discovery/dns-source.js';
import { SystemDns } from '../../src/discovery/system-dns.js';

const { signal } = new AbortController();

async function list(dns: Dnsmasq, name: string, url = 'ws://127.0.0.1:1'): Promise<readonly string[]> {
  const { urls } = await new DnsSource(name, new SystemDns(dns.servers)).list({ url }, signal);
  return urls.toSorted();
}

function lookup(dns: Dnsmasq, host: string): Promise<unknown> {
  return new Promise((resolve) => {
    new SystemDns(dns.servers).lookup(host, { all: true }, (error, found) => resolve(error?.code ?? found));
  });
}

test.skipIf(lacks({ dnsmasq: hasDnsmasq }))(
  "URLs built from A and AAAA records use the scheme, path and address family of the peer's own URL",
  async () => {
    await using dns = await Dnsmasq.create();
    await dns.setHosts({ 'dual.test': ['127.0.0.2', '127.0.0.3', '::1'], 'six.test': ['::1'] });
    await dns.start();
    expect(await list(dns, 'dual.test:7001')).toEqual(['ws://127.0.0.2:7001', 'ws://127.0.0.3:7001']);
    expect(await list(dns, 'dual.test.:7001', 'wss://[::1]:1/coterie')).toEqual(['wss://[::1]:7001/coterie']);
    expect(await list(dns, 'six.test:7001')).toEqual(['ws://[::1]:7001']);
    expect(await list(dns, 'missing.test:7001')).toEqual([]);
    expect(await list(dns, '_missing._tcp.dual.test')).toEqual([]);
  },
);

test.skipIf(lacks({ dnsmasq: hasDnsmasq }))(
  'an SRV answer that is too large for a datagram arrives whole',
  async () => {
    await using dns = await Dnsmasq.create();
    const targets = Array.from({ length: 64 }, (_, i) => `orders-${i}.orders.a-namespace-with-a-long-name.svc.test`);
    await dns.start(targets.map((target) => ({ name: '_coterie._tcp.orders.test', target, port: 7001 })));
    expect(await list(dns, '_coterie._tcp.orders.test', 'wss://127.0.0.1:1')).toEqual(
      targets.map((each) => `wss://${each}:7001`).sort(),
    );
  },
);

test.skipIf(lacks({ dnsmasq: hasDnsmasq }))(
  'each lookup sees the current records, and fails with EAI_AGAIN, not ECONNREFUSED, if the DNS server is down',
  async () => {
    await using dns = await Dnsmasq.create();
    await dns.start();
    expect(await lookup(dns, 'pod.test')).toBe('ENOTFOUND');
    for (const address of ['127.0.0.2', '127.0.0.3']) {
      await dns.setHosts({ 'pod.test': [address] });
      expect(await lookup(dns, 'pod.test')).toEqual([{ address, family: 4 }]);
    }
    await dns.stop();
    expect(await lookup(dns, 'pod.test')).toBe('EAI_AGAIN');
    await expect(list(dns, 'pod.test:7001')).rejects.toThrow('ECONNREFUSED');
  },
);
