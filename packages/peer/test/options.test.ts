import { op } from '@coterie/kv';
import { createServer } from 'node:https';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { openPeer, type Logger, type Peer, type PeerOptions } from '../src/index.js';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

const root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-options-'));
afterAll(() => fs.rmSync(root, { recursive: true, force: true }));

const solo = { name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true } } as const;
const peers = { a: 'ws://127.0.0.1:7001', b: 'ws://127.0.0.1:7002' };
const list = { name: 'a', dataDir: ':memory:', listen: { port: 7001 }, cluster: { id: 'x', peers } };
/** The options with a static list, with some fields of `cluster` overridden. */
const listWith = (more: object) => ({ ...list, cluster: { ...list.cluster, ...more } });

describe('openPeer refuses invalid options with ERR_INVALID_ARGUMENT, and writes no file', () => {
  it.each<readonly [argument: string, what: string, options: unknown, text?: string]>([
    [
      'options',
      'undefined',
      undefined,
      "must be an object such as { name: 'a', dataDir: './data', cluster: { id: 'orders', solo: true } }, not undef",
    ],
    ['options', 'a string', 'one'],
    ['name', 'missing', { ...solo, name: undefined }],
    ['name', 'contains a slash', { ...solo, name: 'a/b' }],
    ['name', 'contains a space', { ...solo, name: 'my peer' }, "not 'my peer'"],
    ['name', 'a number', { ...solo, name: 7 }],
    ['name', 'not in cluster.peers', { ...list, name: 'c' }],
    ['name', "'constructor', which is not in cluster.peers", { ...list, name: 'constructor' }],
    ['dataDir', 'a number', { ...solo, dataDir: 7 }],
    ['dataDir', 'empty', { ...solo, dataDir: '' }],
    ['dataDir', 'contains a NUL character', { ...solo, dataDir: 'a\0b' }],
    [
      'dataDir',
      'a URL object',
      { ...solo, dataDir: new URL('file:///x') },
      'cannot be an object of URL: pass a directory',
    ],
    ['datadir', 'a misspelled option', { ...solo, datadir: 'x' }, 'is not an option: did you mean dataDir?'],
    [
      'dataDirectory',
      'an unknown option',
      { ...solo, dataDirectory: 'x' },
      'is not an option: the options are name, dataDir, listen',
    ],
    ['cluster', 'missing', { name: 'a' }],
    [
      'cluster',
      'no way to find peers',
      { name: 'a', dataDir: ':memory:', cluster: { id: 'x' } },
      'needs peers, join, dns, discovery or solo',
    ],
    ['cluster', 'both peers and solo', listWith({ solo: true }), 'takes only one of peers, solo'],
    ['cluster.id', 'missing', { name: 'a', dataDir: ':memory:', cluster: { solo: true } }],
    ['cluster.solo', 'false', { name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: false } }],
    ['cluster.peer', 'an unknown option', { ...solo, cluster: { ...solo.cluster, peer: {} } }],
    ['cluster.join', 'empty', listWith({ join: [] }), 'must list 1 to 256 addresses'],
    ['cluster.join[0]', 'no scheme', listWith({ join: ['10.0.0.1:7001'] }), 'did you mean ws://10.0.0.1:7001?'],
    [
      'cluster.join[1]',
      'a remote host without security',
      listWith({ join: [peers.b, 'ws://10.0.0.1:7001'] }),
      'beyond this machine',
    ],
    ['learner', 'set without cluster.join', { ...list, learner: true }, 'needs cluster.join'],
    ['zone', 'empty', { ...list, zone: '' }, 'must be a string of 1 to 128'],
    ['cluster.secret', 'too short', listWith({ secret: 's3' }), 'must be a string of 16 characters or more'],
    [
      'cluster.secret',
      "empty with tls: 'secret'",
      { ...listWith({ secret: '' }), listen: { port: 0, tls: 'secret' } },
      "32 with tls: 'secret'",
    ],
    ['cluster.secret', 'an empty list', listWith({ secret: [] }), 'a list of the new and the old one'],
    ['cluster.lenient', 'not a boolean', listWith({ lenient: 'yes' })],
    ['cluster.lenient', 'set without a secret or TLS', listWith({ lenient: true }), 'set one of them'],
    [
      'cluster.secret',
      'set with a custom transport',
      { ...listWith({ secret: 'x'.repeat(20) }), listen: undefined, transport: { start() {} } },
    ],
    ['listen.origins', 'not a list', { ...list, listen: { port: 0, origins: 'https://app.example' } }],
    [
      'listen.tls.cafile',
      'a misspelled option',
      { ...list, listen: { port: 0, tls: { cafile: 'ca.crt' } } },
      'did you mean listen.tls.caFile?',
    ],
    ['cluster.peers', 'an array', listWith({ peers: ['a'] })],
    ['cluster.peers', 'empty', listWith({ peers: {} })],
    ['cluster.peers.b', 'not a URL', listWith({ peers: { ...peers, b: 'here' } })],
    ['cluster.peers.b', 'the address of another peer', listWith({ peers: { ...peers, b: peers.a } })],
    ['cluster.peers.b', 'a remote host without security', listWith({ peers: { ...peers, b: 'ws://peer-b:7001' } })],
    ['cluster.peers.a', 'no scheme', listWith({ peers: { a: 'localhost:1' } }), 'did you mean ws://localhost:1?'],
    ['cluster.peers.a', 'an https: URL', listWith({ peers: { a: 'https://a.b:1' } }), 'did you mean wss://a.b:1?'],
    [
      'listen',
      'missing with a peer list',
      { ...list, listen: undefined },
      'is required unless cluster.solo is set: { port: 7001 }',
    ],
    [
      'listen',
      'both port and server',
      { ...list, listen: { port: 7001, server: {} } },
      'takes either port, or server and path',
    ],
    ['listen.port', 'a string', { ...list, listen: { port: '7001' } }, "not '7001': make it a number with Number()"],
    [
      'listen.port',
      'undefined',
      { ...list, listen: { port: undefined } },
      'must be a whole number from 0 to 65535, not undefined',
    ],
    ['listen.port', 'above 65535', { ...list, listen: { port: 70_000 } }],
    ['listen.prot', 'a misspelled option', { ...list, listen: { port: 0, prot: 1 } }],
    ['listen.host', 'all interfaces without security', { ...list, listen: { port: 0, host: '0.0.0.0' } }],
    ['listen.tls', 'no certificate', { ...list, listen: { port: 1, tls: {} } }, 'needs a certificate and its key'],
    [
      'listen.tls',
      'files that do not exist',
      { ...list, listen: { port: 1, tls: { certFile: 'none', keyFile: 'none' } } },
      'ENOENT',
    ],
    ['advertise', 'not a URL', { ...solo, advertise: 'x' }],
    ['electionTimoutMs', 'a misspelled option', { ...solo, electionTimoutMs: 500 }],
    ['electionTimeoutMs', 'a string', { ...solo, electionTimeoutMs: '1s' }],
    ['closeTimeoutMs', 'zero', { ...solo, closeTimeoutMs: 0 }],
    ['limits.valueBytes', 'negative', { ...solo, limits: { valueBytes: -1 } }],
    ['limits.valueBytes', 'too large', { ...solo, limits: { valueBytes: 1e9 } }],
    ['limits.scrubPeriodMs', 'zero', { ...solo, limits: { scrubPeriodMs: 0 } }],
    ['limits.scrubBytesPerSecond', 'a fraction', { ...solo, limits: { scrubBytesPerSecond: 1.5 } }],
    ['limits.nonsense', 'an unknown limit', { ...solo, limits: { nonsense: 1 } }],
    ['transport', 'an object without methods', { ...list, listen: undefined, transport: {} }],
    ['clock.now', 'missing', { ...solo, clock: {} }],
    ['logger.debug', 'missing', { ...solo, logger: 5 }],
  ])('%s: %s', async (argument, _what, options, text = '') => {
    const dataDir = path.join(root, 'never');
    const given = typeof options === 'object' ? { dataDir, ...options } : options;
    const error: unknown = await openPeer(given as PeerOptions).then(
      (peer) => peer.close(),
      (refusal: unknown) => refusal,
    );
    expect(error).toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
    expect((error as Error).message).toContain(text);
    expect(fs.readdirSync(root)).toEqual([]);
  });
});

it("a remote peer needs cluster.secret if the application's server requests no client certificates", async () => {
  const listen = { server: createServer(), path: '/peers', tls: { cert: 'one', key: 'its key', ca: 'who issued it' } };
  const opening = openPeer({
    ...listWith({ peers: { ...peers, b: 'wss://peer-b:7001' } }),
    listen,
  });
  const message = expect.stringContaining('without a cluster.secret');
  await expect(opening).rejects.toMatchObject({ argument: 'cluster.peers.b', message });
});

it('options without effect cause a logged warning, or a single process warning without a logger', async () => {
  const warn = vi.fn<Logger['warn']>();
  const logger = { debug: vi.fn(), info: vi.fn(), warn, error: vi.fn() };
  const emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  const idle = { ...solo, autopilot: { voters: 3 }, listen: { port: 0 } };
  for (const options of [{ ...idle, logger }, idle, idle, solo]) await (await openPeer(options)).close();
  const texts = [/option autopilot has no effect with cluster.solo/, /option listen has no effect with cluster.solo/];
  expect(warn.mock.calls.map(([, text]) => text)).toEqual(texts.map((text) => expect.stringMatching(text)));
  expect(emitWarning.mock.calls.map(([text]) => text)).toEqual(texts.map((text) => expect.stringMatching(text)));
  emitWarning.mockRestore();
});

it('a peer opens and closes although its logger throws', async () => {
  const fail = (): never => {
    throw new Error('logger');
  };
  const peer = await openPeer({
    ...solo,
    logger: { debug: fail, info: fail, warn: fail, error: fail },
  });
  peer.onClose(fail);
  await peer.close();
});

describe('an invalid call is refused and writes nothing', () => {
  let peer: Peer;
  beforeAll(async () => {
    peer = await openPeer(solo);
  });
  afterAll(() => peer.close());
  const any = (value: unknown): never => value as never;
  it.each<[string, () => Promise<unknown>, string]>([
    ['txn() with an array instead of an object', () => peer.txn(any([op.put('k', '1')])), 'ERR_INVALID_ARGUMENT'],
    ['txn() with a misspelled field', () => peer.txn(any({ sucess: [op.put('k', '1')] })), 'ERR_INVALID_ARGUMENT'],
    ['txn() with an item that is not an operation', () => peer.txn(any({ success: [{}] })), 'ERR_INVALID_ARGUMENT'],
    ['put() with a misspelled condition', () => peer.put('k', '1', any({ ifRevison: 0 })), 'ERR_INVALID_ARGUMENT'],
    ['put() with a Map as its options', () => peer.put('k', '1', any(new Map())), 'ERR_INVALID_ARGUMENT'],
    ['txn() with 2^32 - 1 operations', () => peer.txn({ success: any(new Array(2 ** 32 - 1)) }), 'ERR_TOO_MANY_OPS'],
    [
      'statusChanges() with a signal that is not an AbortSignal',
      () => peer.statusChanges(any({ signal: {} })).next(),
      'ERR_INVALID_ARGUMENT',
    ],
  ])('%s', async (_what, call, code) => {
    await expect(call()).rejects.toMatchObject({ name: 'CoterieError', code });
    expect(await peer.get('k')).toBeUndefined();
  });
});
