import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { example } from './production/hosts.js';

const clean = fs.readFileSync(path.join(example, 'shop.env.example'), 'utf8').replace('SECRET=', 'SECRET=geheimnisß');
const utf16 = (): Buffer => Buffer.from(`\uFEFF${clean.replaceAll('\n', '\r\n')}`, 'utf16le');

/** The variables that host.sh gets from a file. */
function variablesOf(content: string | Buffer): string[] {
  const home = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-settings-'));
  onTestFinished(() => fs.rmSync(home, { recursive: true }));
  fs.writeFileSync(path.join(home, 'shop.env'), content);
  const env = { HOME: home, USERPROFILE: home };
  return execFileSync(process.execPath, [path.join(example, 'settings.cjs')], { env, encoding: 'utf8', stdio: 'pipe' })
    .split('\n')
    .sort();
}

test('shop.env gives the same settings however it was saved', () => {
  const expected = variablesOf(clean);
  expect(expected).toContain("SECRET='geheimnisß'");
  for (const saved of [`\uFEFF${clean}\n \n`, utf16(), utf16().swap16()]) expect(variablesOf(saved)).toEqual(expected);
});

test.each(['', 'MANAGER=Systemd'])('a deploy is refused before it stops anything if the manager is "%s"', (line) => {
  expect(() => variablesOf(clean.replace('MANAGER=pm2', line))).toThrow(
    /MANAGER in \S+shop.env must be pm2 or systemd/,
  );
});

test.each(['shop.service', 'pm2-shop.conf'])('%s requires the data, and only waits for the backup share', (file) => {
  const unit = fs.readFileSync(path.join(example, file), 'utf8');
  const valuesOf = (name: string, text = unit): string[] => new RegExp(`^${name}=(.*)`, 'm').exec(text)![1]!.split(' ');
  for (const name of ['Wants', 'After']) expect(valuesOf(name)).toContain('network-online.target');
  expect(valuesOf('RequiresMountsFor')).toEqual(valuesOf('DATA_DIR', clean).map((dir) => path.posix.dirname(dir)));
  const share = valuesOf('BACKUP_TO', clean)[0]!;
  expect(valuesOf('After')).toContain(`${share.slice(1).replaceAll('/', '-')}.mount`);
  expect(unit).not.toMatch(/^(Requires|Requisite|BindsTo)=/m);
});
