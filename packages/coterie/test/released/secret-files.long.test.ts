import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { afterAll, beforeAll, expect, test } from 'vitest';
import * as current from '../../src/index.js';
import { importRelease } from './import-release.js';
import { lastRelease } from './released-build.mjs';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-secret-files-'));
let released: typeof current;
beforeAll(async () => {
  released = await importRelease(lastRelease, folder);
});
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

const text = '\ufeffthe secret of this cluster\r\n';

test.each([
  ['UTF-16LE', Buffer.from(text, 'utf16le')],
  ['UTF-16BE', Buffer.from(text, 'utf16le').swap16()],
])('a secret file in %s is refused, and gives the released key once it is saved as UTF-8', async (_, file) => {
  const [port = 0] = await freePorts(1);
  const urls = [`ws://127.0.0.1:${port}`];
  const cluster = { id: 'secrets', secret: file.toString() };
  const options = { name: 'a', dataDir: ':memory:', listen: { port }, cluster: { ...cluster, peers: { a: urls[0]! } } };
  const refusal = { argument: 'cluster.secret', message: expect.stringContaining('save its file as UTF-8') };
  await expect(current.openPeer(options)).rejects.toMatchObject(refusal);
  await expect(current.connect({ urls, cluster })).rejects.toMatchObject(refusal);

  await using old = await released.openPeer(options);
  await old.put('key', 'value');
  await using client = await current.connect({ urls, cluster: { ...cluster, secret: text } });
  expect((await client.get('key'))?.value).toBe('value');
});
