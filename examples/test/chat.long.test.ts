import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import os from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test, vi } from 'vitest';

const program = fileURLToPath(new URL('../dist/chat/main.js', import.meta.url));
const eventually = <T>(check: () => T | Promise<T>): Promise<T> => vi.waitFor(check, { timeout: 30_000, interval: 20 });

interface ChatEvent {
  readonly type: string;
  readonly text?: string;
  readonly resumed?: boolean;
}

/** Runs the example as its user does, with a temporary folder of its own. */
async function startChat() {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-chat-test-'));
  const env = { ...process.env, TMPDIR: folder };
  const child = spawn(process.execPath, [program], { env, stdio: ['pipe', 'pipe', 'ignore'] });
  const exited = once(child, 'exit');
  const stop = (): Promise<unknown[]> => {
    child.kill('SIGINT');
    return exited;
  };
  onTestFinished(async () => {
    await stop();
    fs.rmSync(folder, { recursive: true, force: true });
  });
  const lines: string[] = [];
  createInterface({ input: child.stdout }).on('line', (line) => lines.push(line));
  const printed = (start: string): Promise<string> =>
    eventually(() => {
      const line = lines.find((each) => each.startsWith(start));
      if (line === undefined) throw new Error(`"${start}" is not among: ${lines.join('\n')}`);
      return line.slice(start.length);
    });
  const type = (name: string, answer: string): Promise<string> => {
    lines.length = 0;
    child.stdin.write(`${name}\n`);
    return printed(`${name} ${answer}`);
  };
  return {
    a: await printed('a listens on '),
    b: await printed('b listens on '),
    c: await printed('c listens on '),
    folder,
    kill: (name: string) => type(name, 'was killed'),
    restart: (name: string) => type(name, 'listens'),
    stop,
  };
}

/** Follows a room as a browser does. */
async function join(url: string, room: string) {
  const events: ChatEvent[] = [];
  const request = http.get(`${url}events?room=${room}`, { agent: false }).on('error', () => {});
  onTestFinished(() => void request.destroy());
  const [response] = (await once(request, 'response')) as [http.IncomingMessage];
  createInterface({ input: response })
    .on('line', (line) => line === '' || events.push(JSON.parse(line.replace(/^data: /, '')) as ChatEvent))
    .on('error', () => {});
  await eventually(() => expect(events.map(({ type }) => type)).toContain('joined'));
  return {
    events,
    texts: () => events.flatMap(({ text }) => text ?? []),
    lastGap: () => events.filter(({ type }) => type === 'gap').at(-1),
    // On a busy machine, a subscription can start before a slow member has confirmed it.
    isWhole: () => events.filter(({ type }) => type === 'gap').at(-1)?.resumed !== false,
    leave: () => request.destroy(),
  };
}

const post = (url: string, room: string, body: string, headers = {}): Promise<Response> =>
  fetch(`${url}messages?room=${room}`, { method: 'POST', body, headers });

async function say(url: string, room: string, text: string): Promise<void> {
  expect((await post(url, room, JSON.stringify({ user: 'ann', text }))).status).toBe(204);
}

const roomsOn = async (url: string): Promise<unknown> => (await fetch(`${url}rooms`)).json();

test('the chat goes on when processes are killed, and includes them again after a restart', async () => {
  const chat = await startChat();
  const onA = await join(chat.a, 'lobby');
  const onB = await join(chat.b, 'lobby');
  const onC = await join(chat.c, 'lobby');
  const elsewhere = await join(chat.a, 'kitchen');
  await eventually(() => expect([onA, onB, onC].every((user) => user.isWhole())).toBe(true));
  await say(chat.a, 'lobby', 'three');
  for (const user of [onA, onB, onC]) await eventually(() => expect(user.texts()).toEqual(['three']));
  await eventually(async () => expect(await roomsOn(chat.c)).toEqual(['kitchen', 'lobby']));

  await chat.kill('a');
  await expect(fetch(chat.a)).rejects.toThrow();
  await say(chat.b, 'lobby', 'two');
  await eventually(() => expect(onC.texts()).toEqual(['three', 'two']));
  await eventually(() => expect(onC.lastGap()).toEqual({ type: 'gap', resumed: false }));
  await eventually(async () => expect(await roomsOn(chat.c)).toEqual(['lobby']));
  expect(elsewhere.texts()).toEqual([]);

  await chat.restart('a');
  await eventually(() => expect(onC.lastGap()).toEqual({ type: 'gap', resumed: true }));
  await say(chat.a, 'lobby', 'back');
  await eventually(() => expect(onC.texts()).toEqual(['three', 'two', 'back']));

  // Without a quorum.
  await chat.kill('a');
  await chat.kill('b');
  await say(chat.c, 'lobby', 'alone');
  await eventually(() => expect(onC.texts()).toEqual(['three', 'two', 'back', 'alone']));
  onC.leave();
  await eventually(async () => expect(await roomsOn(chat.c)).toEqual([]));

  expect(await chat.stop()).toEqual([0, null]);
  await eventually(() => expect(fetch(chat.c)).rejects.toThrow());
  expect(fs.readdirSync(chat.folder)).toEqual([]);
}, 120_000);

test('text arrives unchanged as one event, and invalid requests are refused', async () => {
  const { a, b } = await startChat();
  const user = await join(b, 'lobby');
  await eventually(() => expect(user.isWhole()).toBe(true));
  const valid = JSON.stringify({ user: 'ann', text: 'hello' });
  const tooLong = (length: number): string => JSON.stringify({ user: 'ann', text: 'x'.repeat(length) });
  for (const body of ['', 'null', '{"user":"ann"}', '{"user":1,"text":"x"}', tooLong(2_001), tooLong(100_000)])
    expect((await post(a, 'lobby', body)).status).toBe(400);
  for (const room of ['', 'a/b', '~x']) expect((await post(a, room, valid)).status).toBe(400);
  expect((await post(a, 'lobby', valid, { origin: 'http://other.example' })).status).toBe(400);

  const message = { user: '<b>ann</b>', text: '<i>é</i>\n\ndata: {"type":"gap"}\r\n' };
  const origin = new URL(b).origin;
  const response = await post(a, 'lobby', JSON.stringify({ ...message, type: 'gap' }), { origin });
  expect(response.headers.get('access-control-allow-origin')).toBe(origin);
  await eventually(() => expect(user.events.at(-1)).toEqual({ type: 'message', ...message }));
  expect(user.texts()).toHaveLength(1);
  expect(await (await fetch(a)).text()).not.toMatch(/innerHTML|insertAdjacentHTML|document\.write/);
}, 120_000);
