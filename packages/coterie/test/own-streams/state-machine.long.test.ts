import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openStateMachine } from '../../src/state-machine.js';
import { closedAfterwards, secret, StreamNetwork } from './stream-network.js';

test('a state machine replicates over streams', { timeout: 60_000 }, async () => {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-streams-'));
  onTestFinished(() => fs.rmSync(root, { recursive: true }));
  const network = new StreamNetwork(1);
  const peers = { a: 'wss://a', b: 'wss://b', c: 'wss://c' };
  const open = (name: string) => {
    let text = '';
    return openStateMachine({
      name,
      dataDir: path.join(root, name),
      listen: { streams: network.at(name), tls: 'secret' },
      cluster: { id: 'text', secret, peers },
      requestTimeoutMs: 30_000,
      apply: (command) => (text += command.toString()),
      snapshot: () => text,
      restore: (snapshot) => void (text = snapshot.toString()),
    }).then(closedAfterwards);
  };
  const [a, b, c] = await Promise.all([open('a'), open('b'), open('c')]);
  expect([await a.propose('a'), await b.propose('b'), await c.propose('c')]).toEqual(['a', 'ab', 'abc']);
});
