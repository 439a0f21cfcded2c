import { createConfig } from 'coterie';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { openCluster, run, start } from './command.js';

vi.setConfig({ testTimeout: 120_000 });

let cluster: Awaited<ReturnType<typeof openCluster>>;
let folder: string;
beforeAll(async () => {
  cluster = await openCluster();
  folder = await mkdtemp(join(tmpdir(), 'coterie-config-'));
});
afterAll(async () => {
  await cluster.close();
  await rm(folder, { recursive: true });
});

const cipher = { keyId: 'k', keys: { k: Buffer.alloc(32, 1) } };
const namespaceOf = (name: string) => createConfig(cluster.peer, { cipher }).namespace(name);
const config = (args: string, input?: string) => run(cluster.env, ['config', ...args.split(' ')], input);

async function json(args: string, input?: string): Promise<unknown[]> {
  const { code, out, err } = await config(`${args} --json`, input);
  expect(code, err).toBe(0);
  return out.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line) as unknown]));
}

test('import previews, publishes, merges and refuses an ambiguous file', async () => {
  const file = join(folder, 'pay.yml');
  await writeFile(file, '\ufeffpin: 007\r\nport: 80\r\n');
  expect(await run(cluster.env, ['config', 'import', 'a', file, '--dry-run'])).toEqual({
    code: 0,
    out: 'added\tpin\t"007"\nadded\tport\t80\ndry run: nothing was published\n',
    err: expect.stringContaining('warning: line 1: "pin" is kept as text'),
  });
  expect((await config('export a')).code).toBe(1);
  await run(cluster.env, ['config', 'import', 'a', file, '--author', 'ann', '--yes']);
  const merged = await config('import a - --format env --merge --author bob --yes', 'port=81');
  expect(merged.err).toBe("warning: 'port' changes from number to string\n");
  const refused = await config('import a - --format env --author bob', 'x=1\nx=2');
  expect(refused).toMatchObject({ code: 2, err: expect.stringContaining('line 2: duplicate key "x"') });
  expect(JSON.parse((await config('export a --format json')).out)).toEqual({ pin: '007', port: '81' });
  expect(await json('list')).toContainEqual({ namespace: 'a' });
});

const doubts = [
  ['a warning of the parser', '{ colour: red, retries: 3, pin: 007 }', 'line 1: "pin" is kept as text'],
  ['a changed type', '{ colour: red, retries: "3" }', "'retries' changes from number to string"],
  ['a change that was rolled back', '{ colour: blue, retries: 3 }', "brings back the change to 'colour'"],
] as const;

describe.each(['import NS', 'gray start NS canary --percent 100'])('config %s', (command) => {
  test.each(doubts)('publishes %s only with --yes', async (doubt, file, warning) => {
    const name = `${command} ${doubt}`.replace(/\W/g, '');
    const namespace = namespaceOf(name);
    for (const colour of ['red', 'blue'])
      await (await namespace.draft()).replace({ colour, retries: 3 }).publish({ author: 'ann' });
    await namespace.rollback({ to: 1, author: 'ann' });
    const args = `${command.replace('NS', name)} - --format yaml --author bob`;
    const refused = await config(args, file);
    expect(refused).toMatchObject({ code: 2, out: '', err: expect.stringContaining(warning) });
    expect(refused.err).toContain('pass --yes');
    expect(await namespace.release(4)).toBeUndefined();
    expect(await config(`${args} --yes`, file)).toMatchObject({ code: 0, err: expect.stringContaining(warning) });
    expect(await namespace.release(4)).toBeDefined();
  });
});

test('an import that changes nothing needs no --yes', async () => {
  await (await namespaceOf('same').draft()).replace({ pin: '007' }).publish({ author: 'ann' });
  const again = await config('import same - --format yaml --author bob', 'pin: 007');
  expect(again).toEqual({ code: 0, out: 'no changes\n', err: expect.stringContaining('warning') });
});

test('secrets are never printed, and survive the import of an export', async () => {
  const namespace = namespaceOf('b');
  await (await namespace.draft()).set('port', 80).setSecret('password', 'hunter2').publish({ author: 'ann' });
  const exported = await config('export b --format env');
  expect(exported).toMatchObject({
    out: expect.not.stringContaining('hunter2'),
    err: expect.stringContaining('password'),
  });
  expect((await config('import b - --format env --author bob', exported.out)).out).toBe('no changes\n');
  await config('import b - --format env --author bob', `${exported.out}host=db\n`);
  expect((await config('set b password plain --author bob')).code).toBe(2);
  expect((await config('get b')).out).toBe('host\t"db"\npassword\t(secret)\nport\t80\n');
  expect((await namespace.current())?.items['password']).toBe('hunter2');
});

test.each([
  ['12', 'number'],
  ['12 --dry-run', 'number'],
  ['false', 'boolean'],
  ['["a"]', 'array'],
])('set refuses the new value %s, which can be text or of type %s', async (args, type) => {
  const { code, err } = await config(`set ambiguous fee ${args} --author ann`);
  expect([code, err]).toEqual([2, expect.stringContaining(`of type ${type}: pass --type text or --type json`)]);
  expect(await namespaceOf('ambiguous').current()).toBeUndefined();
});

test('set stores a new item whose type is given or clear, and text over text', async () => {
  for (const args of ['a 12 --type text', 'a 13', 'b 12 --type json', 'c 007'])
    await json(`set typed ${args} --author ann`);
  expect((await namespaceOf('typed').current())?.items).toEqual({ a: '13', b: 12, c: '007' });
});

test('set keeps the type of an item, and changes can be compared, rolled back and audited', async () => {
  expect((await config('set c port 80')).err).toContain('--author is required');
  await json('set c port 80 --type json --author ann');
  expect((await config('set c port 081 --author bob')).err).toContain('must be of type number');
  expect((await config('set c port 81 --author bob')).out).toBe('changed\tport\t80 -> 81\npublished release 2\n');
  const stale = await config('delete c port --author eve --expect 1');
  expect(stale).toMatchObject({ code: 1, err: expect.stringContaining("'port' changed") });
  expect(await json('rollback c 1 --author ann')).toMatchObject([{ published: true, version: 3 }]);
  expect(await json('diff c')).toMatchObject([{ key: 'port', from: 81, to: 80 }]);
  expect(await json('history c --limit 2')).toMatchObject([{ restores: 1 }, { author: 'bob' }]);
  expect(await json('audit c --limit 1')).toMatchObject([{ action: 'rollback', actor: 'ann' }]);
  expect(await json('audit c --verify')).toMatchObject([{ ok: true, sequence: 3 }]);
});

test.skipIf(lacks('signals'))('a gray is started, widened, promoted and abandoned while watch follows it', async () => {
  const watching = start(cluster.env, ['config', 'watch', 'd', '--labels', 'zone=eu']);
  await json('gray start d eu - --format env --labels zone=eu --percent 0 --author ann', 'a=gray');
  expect(await json('gray percent d eu 100 --author bob')).toMatchObject([{ rules: [{ percent: 100 }] }]);
  await watching.saw('{"a":"gray"}');
  expect(await json('gray promote d eu --author bob')).toEqual([{ published: true, version: 2 }]);
  await json('gray start d all - --format env --percent 100 --author ann', 'a=bad');
  await json('gray abandon d all --author ann');
  expect(await json('gray list d')).toEqual([]);
  await using client = await namespaceOf('d').client({ instanceId: 'pay-1' });
  expect(await json('gray instances d')).toMatchObject([{ instanceId: 'pay-1', version: 2, reason: client.reason }]);
  watching.child.kill('SIGINT');
  expect((await watching.ended).code).toBe(130);
});

test('set reads standard input the same with any line endings', async () => {
  await json('set f text - --author ann', 'one\r\ntwo\r\n\r\n');
  expect((await namespaceOf('f').current())?.items).toEqual({ text: 'one\ntwo' });
});

test('watch reports a damaged main release, and rollback repairs it', async () => {
  const namespace = namespaceOf('g');
  for (const n of [1, 2]) await (await namespace.draft()).set('n', n).publish({ author: 'ann' });
  expect((await config('rollback g 1 --author ann --expect 9')).err).toContain('ERR_CONFLICT');
  await cluster.peer.delete('~config/g/release/000000000002');
  const watching = start(cluster.env, ['config', 'watch', 'g']);
  expect(String(await once(watching.child.stderr, 'data'))).toContain('was deleted');
  expect(await json('rollback g 1 --author ann')).toMatchObject([{ published: true, version: 3 }]);
  await watching.saw('{"n":1}');
  watching.child.kill('SIGINT');
  await watching.ended;
});

test('stored text cannot control the terminal', async () => {
  const text = 'x\x1b[2J\x9b2J\r';
  const draft = (await namespaceOf('e').draft()).set(text, text).set('a', text).setSecret(`s${text}`, 'v');
  await draft.publish({ author: 'ann', comment: text });
  for (const args of ['get e', 'get e a', 'get e --json', 'history e', 'diff e', 'audit e', 'export e --format yaml']) {
    const { out, err } = await config(args);
    expect(out, args).toContain('x\\u001b[2J\\u009b2J');
    expect(out + err, args).not.toMatch(/(?![\t\n])\p{Cc}/u);
  }
});
