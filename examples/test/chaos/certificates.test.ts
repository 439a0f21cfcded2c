import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, expect, test, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { Certificates, type TlsFiles } from '../../src/chaos/certificates.js';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-chaos-certificates-'));
afterAll(() => {
  vi.restoreAllMocks();
  fs.rmSync(folder, { recursive: true, force: true });
});

/** Whether somebody who has read the one files trusts somebody who has read the others. */
const trusts = ({ caFile }: TlsFiles, { certFile }: TlsFiles): boolean => {
  try {
    execFileSync('openssl', ['verify', '-CAfile', caFile, certFile], { stdio: 'ignore' });
    return true;
  } catch {
    return false;
  }
};

test.skipIf(lacks('openssl'))(
  'certificates that are one renewal apart trust each other, but not those two renewals apart',
  async () => {
    let now = 0;
    vi.spyOn(performance, 'now').mockImplementation(() => now);
    const certificates = await Certificates.make(
      folder,
      new Map([
        ['a', '10.0.0.1'],
        ['b', '10.0.0.2'],
      ]),
    );
    const files = certificates.filesOf('a');
    const generations: TlsFiles[] = [];
    const keep = (): void => {
      const kept = `${folder}/kept.${generations.length}`;
      fs.cpSync(path.dirname(files.certFile), kept, { recursive: true });
      generations.push({ certFile: `${kept}/tls.crt`, keyFile: `${kept}/tls.key`, caFile: `${kept}/ca.crt` });
    };
    keep();
    // Right after the last one, it is the same authority: not everybody has read yet.
    await certificates.renew();
    expect(trusts(generations[0]!, files) && trusts(files, generations[0]!)).toBe(true);
    expect(fs.readFileSync(files.certFile, 'utf8')).not.toBe(fs.readFileSync(generations[0]!.certFile, 'utf8'));
    for (let n = 0; n < 2; n++) {
      now += 100_000;
      await certificates.renew();
      keep();
    }
    const [first, second, third] = generations as [TlsFiles, TlsFiles, TlsFiles];
    const both = (one: TlsFiles, other: TlsFiles) => [trusts(one, other), trusts(other, one)];
    expect([both(first, second), both(second, third), both(first, third)]).toEqual([
      [true, true],
      [true, true],
      [false, false],
    ]);
  },
  30_000,
);
