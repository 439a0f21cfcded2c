// Runs three processes of the chat in server.ts until Ctrl-C. Typing the name of one kills it, or starts it again.
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { freePorts } from '../demo/free-ports.js';
import { Replicas } from '../job-runner/replicas.js';

const names = ['a', 'b', 'c'];
const help = 'Type a, b or c and Enter to kill that process, or to start it again. Ctrl-C ends the chat.';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-chat-'));
const program = new URL('./server.js', import.meta.url);
const replicas = new Replicas(program, names, await freePorts(names.length), folder, {}, (_, line) =>
  console.log(line),
);
const killed = new Set<string>();

async function toggle(name: string): Promise<void> {
  if (killed.delete(name)) {
    replicas.start(name);
    return;
  }
  killed.add(name);
  await replicas.end(name, 'SIGKILL');
  console.log(`${name} was killed with SIGKILL`);
}

process.on('exit', () => {
  replicas.killAll();
  // A process that was killed a moment ago may still be creating a file.
  fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
});
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => process.exit());

console.log(`Open each address below in a browser window.\n${help}\n`);
for (const name of names) replicas.start(name);
for await (const line of createInterface({ input: process.stdin })) {
  const name = line.trim();
  if (names.includes(name)) await toggle(name);
  else console.log(help);
}
