// Runs three secured members over Unix sockets, and kills the leader between a client's write and its read.
import { connect } from 'coterie';
import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { unixStreams } from './unix-streams.js';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-unix-'));
const secret = (process.env['CLUSTER_SECRET'] = randomBytes(32).toString('hex'));
const names = ['a', 'b', 'c'];
const members = names.map((name) => fork(new URL('./member.js', import.meta.url), [folder, name]));
const exits = members.map((member) => once(member, 'exit'));
try {
  await Promise.all(members.map((member) => once(member, 'message', { signal: AbortSignal.timeout(30_000) })));
  const streams = unixStreams(folder, 'client');
  await using client = await connect({ urls: ['wss://a'], streams, tls: 'secret', cluster: { id: 'unix', secret } });
  await client.put('greeting', 'hello');
  const leader = names.indexOf(String((await client.status())['leader']));
  members[leader]!.kill('SIGKILL');
  await exits[leader];
  console.log(`read after the leader was killed: ${(await client.get('greeting'))?.value}`);
} finally {
  for (const member of members) if (member.connected) member.disconnect();
  await Promise.all(exits);
  fs.rmSync(folder, { recursive: true });
}
