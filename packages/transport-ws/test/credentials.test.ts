import { generateKeyPairSync } from 'node:crypto';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createSecureContext } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Credentials } from '../src/auth/credentials.js';
import { WsTransport } from '../src/ws-transport.js';
import { Journal, open, quick, until } from './ends.js';

vi.mock('node:tls', async (importOriginal) => {
  const tls = await importOriginal<typeof import('node:tls')>();
  return { ...tls, createSecureContext: vi.fn(tls.createSecureContext) };
});

const file = (name: string): string => fileURLToPath(new URL(`fixtures/${name}`, import.meta.url));
const pfx = readFileSync(file('n2-expired.p12'));
const dayMs = 86_400_000;

let folder: string;
beforeEach(() => (folder = mkdtempSync(path.join(tmpdir(), 'credentials-'))));
afterEach(() => rmSync(folder, { recursive: true }));

/** A certificate, its key and the authority, as files that a test can replace. */
function files(name: string) {
  const tls = { certFile: `${folder}/tls.crt`, keyFile: `${folder}/tls.key`, caFile: `${folder}/ca.crt` };
  const show = (other: string): void => {
    copyFileSync(file(`${other}.crt`), tls.certFile);
    copyFileSync(file(`${other}.key`), tls.keyFile);
  };
  copyFileSync(file('ca.crt'), tls.caFile);
  show(name);
  return { tls, show };
}

it('a 90-day certificate is due for renewal in its last 14 days', () => {
  const credentials = new Credentials({ cert: readFileSync(file('quarter.crt')) }, 'tls', new Journal());
  const expires = Date.parse(/on (.*)$/.exec(credentials.whyRenew(Infinity) ?? '')?.[1] ?? '');
  expect(credentials.whyRenew(expires - 14.1 * dayMs)).toBeUndefined();
  expect(credentials.whyRenew(expires - 13.9 * dayMs)).toContain('its certificate expires on');
});

it('connections share one TLS context until the certificate is renewed', () => {
  const { tls, show } = files('n2');
  const credentials = new Credentials(tls, 'tls', new Journal());
  const { secureContext } = credentials.dialOptions;
  credentials.refresh();
  expect(credentials.dialOptions.secureContext).toBe(secureContext);
  show('n2-renewed');
  credentials.refresh();
  expect(credentials.dialOptions.secureContext).not.toBe(secureContext);
});

it('certificate files are validated only once per change, because a CA bundle is slow to parse', () => {
  const { tls, show } = files('n2');
  const journal = new Journal();
  const credentials = new Credentials(tls, 'tls', journal);
  const checked = vi.mocked(createSecureContext);
  checked.mockClear();
  expect([credentials.refresh(), checked.mock.calls.length]).toEqual([false, 0]);
  copyFileSync(file('n2-renewed.crt'), tls.certFile);
  for (let i = 0; i < 3; i++) expect(credentials.refresh()).toBe(false);
  expect([checked.mock.calls.length, journal.lines.length]).toEqual([1, 1]);
  show('n2');
  expect([credentials.refresh(), checked.mock.calls.length]).toEqual([false, 1]);
  show('n2-renewed');
  expect([credentials.refresh(), credentials.refresh(), checked.mock.calls.length]).toEqual([true, false, 2]);
  writeFileSync(tls.certFile, '');
  expect([credentials.refresh(), credentials.options.cert]).toEqual([
    false,
    readFileSync(file('n2-renewed.crt'), 'utf8'),
  ]);
});

it('a renewal is logged once, although the certificate is used for both listening and dialing', async () => {
  const { tls, show } = files('n2');
  const limits = { ...quick, certificateRefreshMs: 50 };
  const end = await open(2, { listen: { port: 0, tls: { ...tls, requestCert: true } }, tls, limits });
  const renewals = (): number => end.journal.lines.filter((line) => line.includes('was renewed')).length;
  show('n2-renewed');
  await until('taken up', () => renewals() > 0);
  // Both are reloaded on the same keepalive tick.
  expect(renewals()).toBe(1);
});

it('a PFX archive counts as a certificate, and its expiry is reported', () => {
  const tls = { pfx, passphrase: 'coterie', caFile: file('ca.crt') };
  const listen = { port: 0, host: '0.0.0.0', tls: { ...tls, requestCert: true } };
  expect(() => new WsTransport({ listen, tls, checkNames: true })).not.toThrow();
  expect(new Credentials(tls, 'tls', new Journal()).whyRenew(Date.now())).toContain('its certificate has expired on');
});

it('a key of another type than the certificate is refused, at startup and at a renewal', () => {
  const { tls } = files('n2');
  const credentials = new Credentials(tls, 'tls', new Journal());
  const { privateKey } = generateKeyPairSync('ed25519');
  writeFileSync(tls.keyFile, privateKey.export({ type: 'pkcs8', format: 'pem' }));
  expect(credentials.refresh()).toBe(false);
  expect(() => new Credentials(tls, 'tls', new Journal())).toThrow(
    'the private key does not match the certificate (the key is ed25519, the certificate is ec)',
  );
});

it('certificates are read from PEM files saved with a BOM and CRLF', () => {
  const { tls } = files('n2-expired');
  for (const name of Object.values(tls))
    writeFileSync(name, `\ufeff${readFileSync(name, 'utf8').replaceAll('\n', '\r\n')}`);
  expect(new Credentials(tls, 'tls', new Journal()).whyRejected(Date.now())).toContain('it expired on');
});

it.each([
  ['with', '\ufeff'],
  ['without', ''],
])('a PEM file in UTF-16 %s a BOM is refused with the remedy', (_, mark) => {
  const { tls } = files('n2-expired');
  writeFileSync(tls.caFile, mark + readFileSync(tls.caFile, 'utf8'), 'utf16le');
  expect(() => new Credentials(tls, 'tls', new Journal())).toThrow('ca.crt is not PEM text: save it as UTF-8');
});
