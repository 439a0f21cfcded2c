import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import type { WsTransportOptions } from '../src/options.js';
import { open, quick, until, type End } from './ends.js';

const file = (name: string): string => fileURLToPath(new URL(`fixtures/${name}`, import.meta.url));

function certified(name: string, lenient: boolean): Partial<WsTransportOptions> {
  const tls = { certFile: file(`${name}.crt`), keyFile: file(`${name}.key`), caFile: file('ca.crt') };
  return { listen: { port: 0, tls: { ...tls, requestCert: true } }, tls, checkNames: true, limits: quick, lenient };
}

const warnings = (end: End): string[] => end.journal.lines.filter((line) => line.startsWith('warn'));

it('in lenient mode, an untrusted certificate causes a warning and a fallback to plaintext', async () => {
  const [a, b] = [await open(1, certified('n1', true)), await open(2, certified('n2-foreign', true))];
  a.transport.setPeers([b.peer]);
  b.transport.setPeers([a.peer]);
  await until('both connect', () => a.state(b) === 'connected' && b.state(a) === 'connected');
  expect(warnings(a).join('\n')).toMatch(/without TLS.*"peer":"n2".*UNABLE_TO_VERIFY_LEAF_SIGNATURE/);
});

it("in lenient mode, an untrusted certificate is a 'tls' link fault if its peer requires TLS", async () => {
  const [a, b] = [await open(1, certified('n1', true)), await open(2, certified('n2-foreign', false))];
  for (const address of [b.peer.address, b.peer.address.replace('wss:', 'ws:')]) {
    a.transport.setPeers([]);
    a.transport.setPeers([{ ...b.peer, address }]);
    await until('refused', () => a.transport.status()[0]?.fault !== undefined);
    expect(a.transport.status()[0]?.fault).toMatchObject({
      reason: 'tls',
      detail: expect.stringContaining('UNABLE_TO_VERIFY_LEAF_SIGNATURE'),
    });
  }
});

it('in lenient mode, falling back to plaintext causes no warning if the peer has no TLS yet', async () => {
  const [a, b] = [await open(1, certified('n1', true)), await open(2, { limits: quick })];
  a.transport.setPeers([{ ...b.peer, address: b.peer.address.replace('ws:', 'wss:') }]);
  b.transport.setPeers([{ ...a.peer, address: a.peer.address.replace('wss:', 'ws:') }]);
  await until('both connect', () => a.state(b) === 'connected' && b.state(a) === 'connected');
  expect(warnings(a).filter((line) => line.includes('without TLS'))).toEqual([]);
});
