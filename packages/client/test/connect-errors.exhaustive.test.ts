import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { LocalDialler } from '@coterie/transport-ws/local';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect, connectLocal } from '../src/index.js';
import { checkClientOptions } from '../src/options.js';
import { gatedMember } from './proxied-cluster.js';
import { fault } from './scripted-member.js';

const valid = { urls: ['ws://a'], cluster: { id: 'c' } };

it.each([
  ['options', undefined],
  ['urls', { ...valid, urls: [] }],
  ['cluster', { ...valid, cluster: 'c' }],
  ['cluster.secret', { ...valid, cluster: { id: 'c', secret: 'short' } }],
  ['name', { ...valid, name: '' }],
  ['requestTimeoutMs', { ...valid, requestTimeoutMs: 0 }],
  ['tls.servername', { ...valid, tls: { servername: 1 } }],
])('an invalid value for %s is refused', (argument, options) => {
  expect(() => checkClientOptions(options as never)).toThrow(
    expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', argument }),
  );
});

it('an exception of an onClose handler is logged', async () => {
  const { front } = await gatedMember();
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const client = await connect({ urls: [front.url], cluster: { id: 'gated' }, logger });
  client.onClose(() => Promise.reject(new Error('bug')));
  await client.close();
  expect(logger.error).toHaveBeenCalledWith({ error: 'Error: bug' }, 'an onClose handler failed');
});

/** A data directory whose host has exited. */
function unhostedDir(): string {
  const dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-'));
  onTestFinished(() => fs.rmSync(dataDir, { recursive: true }));
  fs.writeFileSync(
    path.join(dataDir, 'SOCKET'),
    JSON.stringify({ clusterId: 'c', address: 's', token: '0'.repeat(64) }),
  );
  return dataDir;
}

it('connectLocal refuses a directory without a shared peer', async () => {
  const dataDir = path.join(unhostedDir(), 'other');
  await expect(connectLocal({ dataDir })).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: 'dataDir' });
});

it('connectLocal does not retry a directory of another member', async () => {
  const error = fault('ERR_DATA_DIR_MISMATCH');
  using dial = vi.spyOn(LocalDialler.prototype, 'dial').mockRejectedValue(error);
  await expect(connectLocal({ dataDir: unhostedDir() })).rejects.toBe(error);
  expect(dial).toHaveBeenCalledOnce();
});

it.each([
  [20, 'Still dialling'],
  [3_500, 'the disk is full'],
])('after %i ms without a host, connectLocal reports "%s"', async (requestTimeoutMs, text) => {
  const connecting = connectLocal({ dataDir: unhostedDir(), requestTimeoutMs, whyUnhosted: () => 'the disk is full' });
  await expect(connecting).rejects.toMatchObject({ code: 'ERR_NO_LEADER', message: expect.stringContaining(text) });
});
