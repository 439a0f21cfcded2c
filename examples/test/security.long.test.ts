import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { lacks } from '@coterie/test-support/requirements';
import { readGuides } from './getting-started/page.js';
import { podsOf, type Environment, type StatefulSet } from './getting-started/pods.js';
import { ReaderFolder } from './getting-started/reader.js';
import { Terminal } from './getting-started/terminal.js';

const { files, sections } = await readGuides('operations/security');

// One folder and one shell for all, as a reader has them.
describe.skipIf(lacks('bash', 'openssl', 'symlinks'))('the commands of the security page print what it shows', () => {
  let folder: ReaderFolder;
  let terminal: Terminal;
  beforeAll(() => {
    folder = new ReaderFolder(files);
    terminal = new Terminal(folder.path);
  });
  afterAll(async () => {
    await terminal[Symbol.asyncDispose]();
    folder[Symbol.dispose]();
  });

  it.each(sections)('$title', { timeout: 200_000 }, async ({ steps }) => {
    for (const { commands, shows } of steps) await terminal.type(commands, shows, 120_000);
  });

  it.skipIf(lacks('loopbackAddresses')).each(['the secret', 'certificates'])('Kubernetes with %s', async (mode) => {
    const certificate = parse(files.get('certificate.yaml') ?? '');
    const patch = parse(files.get('mount.yaml') ?? '');
    const { spec } = patch.spec.template;
    expect(spec.volumes[0].secret.secretName).toBe(certificate.spec.secretName);

    // What cert-manager leaves in the secret, signed by the authority of an earlier section.
    const mounted = path.join(folder.path, 'mounted');
    fs.mkdirSync(mounted, { recursive: true });
    issue(folder.path, mounted, certificate.spec.dnsNames);

    // Each pod is a process with a loopback address of its own, to which its host name leads.
    const documents = parseAllDocuments((await readGuides('operations/containers')).files.get('theatre.yaml') ?? '');
    const set: StatefulSet = documents.map((each) => each.toJS()).find(({ kind }) => kind === 'StatefulSet');
    const pods = podsOf(set, { secret: '0123456789abcdef'.repeat(4) }, mode === 'certificates' ? patch : undefined);
    const hosts = Object.fromEntries(pods.map(({ NAME }, i) => [`${NAME}.theatre-peers`, `127.0.0.${i + 2}`]));
    fs.writeFileSync(path.join(folder.path, 'hosts.cjs'), hostsFile(hosts));
    expect(spec.containers[0].env[0].value).toBe(spec.containers[0].volumeMounts[0].mountPath);
    await meet(
      folder.path,
      pods.map((pod, i) => ({
        ...pod,
        TLS: pod['TLS'] === undefined ? '' : mounted,
        HOST: `127.0.0.${i + 2}`,
        NODE_OPTIONS: '--require ./hosts.cjs',
      })),
    );
  });
});

/** Runs a peer with each of these variables until all are ready. */
async function meet(folder: string, members: readonly Environment[]): Promise<void> {
  const peers = members.map((env) =>
    spawn(process.execPath, ['peer.mjs'], { cwd: folder, env: { ...process.env, ...env }, stdio: 'pipe' }),
  );
  const ended = peers.map((peer) => once(peer, 'exit'));
  const printed = peers.map(({ stdout, stderr }) => {
    const lines: string[] = [];
    for (const stream of [stdout, stderr]) stream.setEncoding('utf8').on('data', (text: string) => lines.push(text));
    return lines;
  });
  try {
    for (const [i, { NAME }] of members.entries())
      await expect.poll(() => printed[i]?.join(''), { timeout: 50_000 }).toContain(`${NAME} is ready`);
  } finally {
    for (const peer of peers) peer.kill('SIGKILL');
    await Promise.all(ended);
  }
}

/** Signs a certificate for these host names, as its usages say. */
function issue(authority: string, into: string, names: readonly string[]): void {
  const openssl = (...args: string[]) => execFileSync('openssl', args, { cwd: into, stdio: 'pipe' });
  openssl('req', '-newkey', 'rsa:2048', '-nodes', '-subj', '/', '-keyout', 'tls.key', '-out', 'tls.csr');
  const extensions = [`subjectAltName=${names.map((name) => `DNS:${name}`).join()}`];
  extensions.push('keyUsage=digitalSignature', 'extendedKeyUsage=serverAuth,clientAuth');
  fs.writeFileSync(path.join(into, 'extensions'), extensions.join('\n'));
  const [ca, key] = [path.join(authority, 'ca.crt'), path.join(authority, 'ca.key')];
  const signed = ['-CA', ca, '-CAkey', key, '-CAcreateserial', '-extfile', 'extensions', '-out', 'tls.crt'];
  openssl('x509', '-req', '-in', 'tls.csr', ...signed);
  fs.copyFileSync(ca, path.join(into, 'ca.crt'));
}

/** A module before all others, after which these names are known. */
function hostsFile(hosts: Readonly<Record<string, string>>): string {
  return `const dns = require('node:dns');
const { lookup } = dns;
const hosts = ${JSON.stringify(hosts)};
dns.lookup = (name, ...rest) => lookup(hosts[name] ?? name, ...rest);`;
}
