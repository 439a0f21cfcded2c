import { freePort } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from 'coterie';
import { spawn, type ChildProcessByStdio } from 'node:child_process';
import type { Readable, Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';

export const bin = fileURLToPath(new URL('../../coterie/dist/cli/main.js', import.meta.url));

export const secret = 'the secret of this test';
export const readerSecret = 'what one client knows';

/** Three members in memory, in this process, and the environment in which the command finds them. */
export async function openCluster(): Promise<{
  readonly peer: Peer;
  readonly peers: readonly Peer[];
  readonly env: Readonly<Record<string, string>>;
  readonly close: () => Promise<void>;
}> {
  const ports = [await freePort(), await freePort(), await freePort()];
  const peers = Object.fromEntries(ports.map((port, i) => ['abc'[i]!, `ws://127.0.0.1:${port}`]));
  const clients = { reader: { secret: readerSecret, roles: { 'open/': 'read' } } } as const;
  const opened = await Promise.all(
    ports.map((port, i) =>
      openPeer({
        name: 'abc'[i]!,
        dataDir: ':memory:',
        listen: { port },
        cluster: { id: 'shell', secret, peers },
        clients,
      }),
    ),
  );
  const [peer] = opened;
  await peer!.ready();
  return {
    peer: peer!,
    peers: opened,
    env: { COTERIE_URLS: Object.values(peers).join(','), COTERIE_CLUSTER: 'shell', COTERIE_SECRET: secret },
    close: async () => {
      await Promise.all(opened.map((each) => each.close()));
    },
  };
}

/** How a command ended. */
export interface Ended {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/** A command that runs, as a process of its own. */
export interface Running {
  readonly child: ChildProcessByStdio<Writable, Readable, Readable>;
  readonly ended: Promise<Ended>;
  /** Resolves with the output so far, once it contains this text. */
  saw(text: string): Promise<string>;
}

/** The test runner's environment, without the variables that the command reads. */
const outside = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('COTERIE_')));

/** @param wrapper a program, with its arguments, that starts the command line */
export function start(
  env: Readonly<Record<string, string>>,
  args: readonly string[],
  wrapper: readonly string[] = [],
  cwd?: string,
): Running {
  const [file, ...rest] = [...wrapper, process.execPath, bin, ...args];
  const child = spawn(file!, rest, {
    cwd,
    env: { ...outside, ...env },
    stdio: ['pipe', 'pipe', 'pipe'],
  });
  const text = { out: '', err: '' };
  const looks = new Set<() => void>();
  child.stdout.setEncoding('latin1').on('data', (chunk: string) => {
    text.out += chunk;
    for (const look of looks) look();
  });
  child.stderr.setEncoding('utf8').on('data', (chunk: string) => (text.err += chunk));
  child.stdin.on('error', () => undefined);
  const ended = new Promise<Ended>((resolve) => child.once('close', (code) => resolve({ code, ...text })));
  const saw = (wanted: string): Promise<string> =>
    new Promise((resolve, reject) => {
      const look = (): void => {
        if (text.out.includes(wanted)) resolve(text.out);
      };
      looks.add(look);
      look();
      void ended.then((end) => reject(new Error(`it ended without '${wanted}': ${JSON.stringify(end)}`)));
    });
  return { child, ended, saw };
}

/** Runs a command to its end. Its output has one character a byte. */
export function run(
  env: Readonly<Record<string, string>>,
  args: readonly string[],
  input: string | Uint8Array = '',
): Promise<Ended> {
  const { child, ended } = start(env, args);
  child.stdin.end(input);
  return ended;
}
