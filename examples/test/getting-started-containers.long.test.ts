import { connect } from 'coterie';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { parseAllDocuments, parse } from 'yaml';
import { lacks } from '@coterie/test-support/requirements';
import { readGuides } from './getting-started/page.js';
import { podsOf, type Environment } from './getting-started/pods.js';
import { ReaderFolder } from './getting-started/reader.js';

// No engine for containers is needed: what they are told is told to processes, each on a loopback address of its own.
const { files } = await readGuides('guides/http-service', 'operations/containers');
const image = files.get('Dockerfile') ?? '';
const secret = '0123456789abcdef'.repeat(4);

function composed(): Environment[] {
  const { services } = parse((files.get('compose.yaml') ?? '').replaceAll('${SECRET:?}', secret), { merge: true });
  return Object.values<{ environment: Environment }>(services).map(({ environment }) => environment);
}

/** Pods, which have names below the service of their set. */
function orchestrated(): Environment[] {
  const documents = parseAllDocuments(files.get('theatre.yaml') ?? '').map((document) => document.toJS());
  const set = documents.find(({ kind }) => kind === 'StatefulSet');
  const service = documents.find(({ kind }) => kind === 'Service');
  expect(set.spec.serviceName).toBe(service.metadata.name);
  expect(set.spec.template.metadata.labels).toEqual(service.spec.selector);
  return podsOf(set, { secret });
}

/** The words of an instruction of the Dockerfile, for these variables. */
function instruction(name: string): string[] {
  const words = new RegExp(`^${name} (.*)$`, 'm').exec(image)?.[1] ?? '';
  return words.startsWith('[') ? JSON.parse(words) : words.split(' ');
}

/** Names of hosts as addresses: 127.0.0.2 for the first, and so on. */
function onLoopback(text: string, members: readonly Environment[]): string {
  return members.reduce(
    (replaced, { NAME }, i) => replaced.replaceAll(new RegExp(`//${NAME}[\\w.-]*:`, 'g'), `//127.0.0.${i + 2}:`),
    text,
  );
}

describe.skipIf(lacks('loopbackAddresses', 'symlinks'))('what the guide tells containers', () => {
  it.each([
    ['compose.yaml', composed],
    ['theatre.yaml', orchestrated],
  ])('%s makes a cluster of the image, which only a client with the secret can use', async (_, membersOf) => {
    const members = membersOf();
    expect(members).toHaveLength(3);
    const fixed = Object.fromEntries(instruction('ENV').map((pair) => pair.split('=')));
    expect(fixed.HOST).toBe('0.0.0.0');
    using folder = new ReaderFolder(files);
    const run = ([command = '', ...args]: string[], env: Environment) =>
      spawn(command === 'node' ? process.execPath : command, args, {
        cwd: folder.path,
        env: { ...process.env, ...fixed, ...env },
        stdio: 'ignore',
      });
    const peers = members.map((env, i) =>
      run(instruction('CMD'), { ...env, HOST: `127.0.0.${i + 2}`, PEERS: onLoopback(env['PEERS'] ?? '', members) }),
    );
    const health = (i: number) =>
      once(
        run(
          instruction('HEALTHCHECK CMD').map((word) => word.replace('127.0.0.1', `127.0.0.${i + 2}`)),
          {},
        ),
        'exit',
      );
    const ended = peers.map((peer) => once(peer, 'exit'));
    try {
      for (const i of members.keys()) {
        const ready = async () => {
          const answer = await fetch(`http://127.0.0.${i + 2}:${fixed.PORT}/ready`).catch(() => undefined);
          return answer?.status;
        };
        await expect.poll(ready, { timeout: 40_000 }).toBe(200);
        expect(await health(i)).toEqual([0, null]);
      }
      const urls = onLoopback(members[0]?.['PEERS'] ?? '', members).match(/wss:[^,]+/g) ?? [];
      const open = (given: string) => connect({ urls, cluster: { id: 'theatre', secret: given }, tls: 'secret' });
      await (await open(secret)).close();
      await expect(open(`not ${secret}`)).rejects.toMatchObject({ code: 'ERR_UNAUTHENTICATED' });
    } finally {
      for (const peer of peers) peer.kill('SIGKILL');
      await Promise.all(ended);
    }
    expect(await health(0)).toEqual([1, null]);
  });
});
