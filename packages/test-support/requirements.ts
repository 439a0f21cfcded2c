import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { expect } from 'vitest';

/** Runs a probe in a new temporary folder. A probe that throws has failed. */
function inTemporaryFolder(probe: (folder: string) => boolean): boolean {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-probe-'));
  try {
    return probe(folder);
  } catch {
    return false;
  } finally {
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

function makesLinks(folder: string): boolean {
  fs.symlinkSync('target', path.join(folder, 'link'));
  return true;
}

function keepsPermissions(folder: string): boolean {
  const file = path.join(folder, 'file');
  fs.writeFileSync(file, '', { mode: 0o600 });
  return (fs.statSync(file).mode & 0o777) === 0o600;
}

/** FUSE and NFS rename an open file instead of removing it, so its folder is not empty. */
function removesOpenFiles(folder: string): boolean {
  const file = path.join(folder, 'file');
  const handle = fs.openSync(file, 'w');
  try {
    fs.unlinkSync(file);
    return fs.readdirSync(folder).length === 0;
  } finally {
    fs.closeSync(handle);
  }
}

async function listensOn(host: string): Promise<boolean> {
  const server = net.createServer().listen(0, host);
  try {
    await once(server, 'listening');
  } catch {
    return false;
  }
  await once(server.close(), 'close');
  return true;
}

/** What a program prints, or undefined if it is missing or fails. */
function outputOf(program: string, ...args: readonly string[]): string | undefined {
  const { status, stdout } = spawnSync(program, args, { encoding: 'utf8' });
  return status === 0 ? stdout : undefined;
}

const posix = process.platform !== 'win32';
// Listening is asynchronous, and `skipIf` is not.
const [hasAddresses, hasIpv6] = await Promise.all([listensOn('127.0.0.2'), listensOn('::1')]);

const requirements = {
  linux: ['Linux', () => process.platform === 'linux'],
  signals: ['POSIX signals', () => posix],
  shell: ['a POSIX shell, its tools and /dev', () => posix],
  nonRoot: ['a user other than root', () => process.getuid?.() !== 0],
  loopbackAddresses: ['loopback addresses besides 127.0.0.1', () => hasAddresses],
  ipv6: ['IPv6 on loopback', () => hasIpv6],
  symlinks: ['symbolic links in the temporary folder', () => inTemporaryFolder(makesLinks)],
  permissions: ['POSIX permissions in the temporary folder', () => inTemporaryFolder(keepsPermissions)],
  // Windows removes a file that Node.js has open, but not one that LevelDB has open.
  openFileRemoval: [
    'removal of open files in the temporary folder',
    () => posix && inTemporaryFolder(removesOpenFiles),
  ],
  // The `openssl` of macOS is LibreSSL, whose options and defaults differ.
  openssl: ['OpenSSL (not LibreSSL)', () => outputOf('openssl', 'version')?.startsWith('OpenSSL') === true],
  // The `bash` on a Windows PATH may belong to WSL, which has other paths and programs.
  bash: ['bash on a POSIX system', () => posix && outputOf('bash', '--version') !== undefined],
  curl: ['curl', () => outputOf('curl', '--version') !== undefined],
  etcdctl: ['etcdctl', () => outputOf('etcdctl', 'version') !== undefined],
} as const satisfies Record<string, readonly [description: string, isMet: () => boolean]>;

type Name = keyof typeof requirements;

/** A named requirement, or the result of a test's own probe under its description: `{ dnsmasq: hasDnsmasq }`. */
export type Requirement = Name | Readonly<Record<string, boolean>>;

const probed = new Map<Name, boolean>();
const printed = new Set<string>();

/** Whether this machine meets a requirement. Prints nothing: for a test that adapts instead of being skipped. */
export function has(name: Name): boolean {
  if (!probed.has(name)) probed.set(name, requirements[name][1]());
  return probed.get(name) === true;
}

/**
 * Whether this machine misses any of these requirements: `test.skipIf(lacks('signals'))`. Prints each reason once per
 * test file.
 */
export function lacks(...needed: readonly Requirement[]): boolean {
  const missing = needed
    .flatMap((each) => Object.entries(typeof each === 'string' ? { [requirements[each][0]]: has(each) } : each))
    .filter(([, isMet]) => !isMet);
  const file = path.relative('.', expect.getState().testPath ?? '');
  for (const [description] of missing) {
    const line = `${file}: skipping what needs ${description}\n`;
    // Not `console`: some reporters hide the output of a file without failures.
    if (!printed.has(line)) process.stderr.write(line);
    printed.add(line);
  }
  return missing.length > 0;
}
