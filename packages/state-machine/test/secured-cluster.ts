import { freePorts } from '@coterie/examples/free-ports';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { onTestFinished } from 'vitest';
import type { StateMachineOptions } from '../src/index.js';

type Placement = Omit<StateMachineOptions<unknown>, 'apply' | 'snapshot' | 'restore'>;

/** Each member's options for real directories and TLS on loopback. */
export async function securedCluster(names: string[]): Promise<(name: string) => Placement> {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-machine-'));
  onTestFinished(() => fs.rmSync(root, { recursive: true, maxRetries: 5 }));
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, at) => [name, `wss://127.0.0.1:${ports[at]}`]));
  return (name) => ({
    name,
    dataDir: path.join(root, name),
    listen: { port: ports[names.indexOf(name)]!, tls: 'secret' },
    cluster: { id: 'test', peers, secret: 'kQ3v9XbT7mZp2LwR8cYd5HnF1sGj6AeU' },
    electionTimeoutMs: 500,
  });
}
