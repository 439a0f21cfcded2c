import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { example } from './production/hosts.js';

const clean = fs.readFileSync(path.join(example, 'shop.env.example'), 'utf8').replace('SECRET=', 'SECRET=geheimnisß');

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

test('shop.env gives the same settings with a BOM, CRLF and blank lines', () => {
  const expected = variablesOf(clean);
  expect(expected).toContain("SECRET='geheimnisß'");
  expect(variablesOf(`\uFEFF${clean}\n \n`.replaceAll('\n', '\r\n'))).toEqual(expected);
});

test('shop.env is refused in UTF-16', () => {
  for (const text of [`\uFEFF${clean}`, clean.replace('ß', '')])
    expect(() => variablesOf(Buffer.from(text, 'utf16le'))).toThrow(/save \S+shop.env as UTF-8/);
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
