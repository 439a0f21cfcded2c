import { freePort } from '@coterie/examples/free-ports';
import { encodeOpenSession, encodeWrite } from '@coterie/kv/commands';
import { openPeer, openPeerEngine, type Peer } from '@coterie/peer';
import { ClientHandler } from '@coterie/peer/parts';
import { memberSurface } from '@coterie/session';
import { MemberDialler } from '@coterie/transport-ws/parts';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../src/index.js';

const silent = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };
let url = '';
let peer: Peer;

beforeAll(async () => {
  const port = await freePort();
  url = `ws://127.0.0.1:${port}`;
  peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'rough', peers: { a: url } },
  });
  await peer.ready();
});

afterAll(() => peer.close());

describe('a remote client', () => {
  it('completes a burst of writes that exceeds the maximum frame size', async () => {
    const client = await connect({ urls: [url], cluster: { id: 'rough' } });
    const value = 'x'.repeat(900_000);
    const puts = Array.from({ length: 60 }, (_, i) => client.put(`large/${i}`, value, { timeoutMs: 60_000 }));
    expect((await Promise.all(puts)).every(({ ok }) => ok)).toBe(true);
    const { entries } = await client.range({ prefix: 'large/' }, { limit: 40 });
    expect(entries.map((entry) => entry.value?.length)).toEqual(Array.from({ length: 40 }, () => 900_000));
    await client.delete({ prefix: 'large/' });
    await client.close();
  }, 90_000);

  it('lets its process exit after unref() or close()', async () => {
    for (const end of ['client.unref()', 'await client.close()']) {
      const program = `
        import { connect } from '@coterie/client';
        const client = await connect({ urls: ['${url}'], cluster: { id: 'rough' } });
        await client.put('a', '1');
        client.watch('a');
        ${end};`;
      const args = ['--conditions=@coterie/modules', '--input-type=module', '-e', program];
      const child = spawn(process.execPath, args, { cwd: import.meta.dirname, stdio: 'inherit' });
      expect(await once(child, 'exit')).toEqual([0, null]);
    }
  }, 30_000);

  it('keeps its process alive for an explicit renewal after unref()', async () => {
    const program = `
      import { connect } from '@coterie/client';
      const client = await connect({ urls: ['${url}'], cluster: { id: 'rough' } });
      client.unref();
      await (await client.lease({ ttlMs: 5000, keepAlive: false })).renew();`;
    const args = ['--conditions=@coterie/modules', '--input-type=module', '-e', program];
    const child = spawn(process.execPath, args, { cwd: import.meta.dirname, stdio: 'inherit' });
    // Node exits with 13 if a top-level await is unsettled.
    expect(await once(child, 'exit')).toEqual([0, null]);
  }, 30_000);
});

describe('a member', () => {
  it('survives a client that sends malformed messages', async () => {
    const dialler = new MemberDialler({
      ...{ clusterId: 'rough', secrets: [], insecure: false, dialTimeoutMs: 2_000, keepAliveMs: 1_000, logger: silent },
    });
    const odd = [null, 1, 'x', [], {}, undefined, NaN, -1, new Uint8Array(3), [[[]]], { kind: 'call' }];
    const methods = [...Object.keys(memberSurface), 'toString', '__proto__', 'nothing'];
    for (const first of odd) {
      const { port } = await dialler.dial(url, new AbortController().signal);
      const closed = new Promise((resolve) => port.on('close', resolve));
      let id = 1;
      for (const method of methods) {
        for (const request of odd) {
          port.postMessage({ kind: 'call', id: id++, method, request, timeoutMs: 50, cancellable: true });
          port.postMessage({ kind: 'open', id: id, method, request });
          port.postMessage({ kind: 'pull', id: id++ });
          port.postMessage({ kind: 'notice', id: 0, method, request });
          port.postMessage({ kind: 'cancel', id: request });
          port.postMessage({ kind: 'close', id: request });
        }
      }
      port.postMessage(first);
      port.close();
      await closed;
    }
    await dialler.close();
    await peer.put('still', 'here');
    expect((await peer.get('still'))?.value).toBe('here');
  }, 60_000);

  it('refuses a client’s commands for another session, and its attempt to raise the feature level', async () => {
    const { engine } = await openPeerEngine({ name: 'a', dataDir: ':memory:', cluster: { id: 'alone', solo: true } });
    await engine.ready(null, {});
    const desk = new ClientHandler(engine);
    const events = desk.session({});
    await events.next();
    const foreign = await engine.write({ kind: 'put', key: 'k', value: new Uint8Array(1), prev: false }, {});
    const { session } = engine.replica!.proposer;
    const last = engine.replica!.machine.sessions.lastSequence(session);
    desk.submit({
      commands: [encodeWrite(session, last + 1, 1, { kind: 'delete', range: { start: '' }, prev: false })],
    });
    await expect(events.next().then(() => events.next())).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
    expect(engine.replica!.machine.revision).toBe(foreign.revision);

    const own = desk.session({});
    await own.next();
    const nonce = 'sixteen letters!';
    desk.submit({ commands: [encodeOpenSession(nonce)] });
    const [opened] = (await own.next()) ?? [];
    expect(opened).toMatchObject({ kind: 'opened', nonce });
    const id = (opened as { readonly session: number }).session;
    desk.submit({ commands: [encodeWrite(id, 1, 1, { kind: 'raiseLevel', level: 99, members: [1] })] });
    expect(await own.next()).toMatchObject([{ kind: 'forbidden', sequence: 1, error: { code: 'ERR_PERMISSION' } }]);
    expect(engine.status.featureLevel).toBeLessThan(99);
    await engine.close();
  });

  it('opens a session that a client requests before it has read the first stream event', async () => {
    const { engine } = await openPeerEngine({ name: 'a', dataDir: ':memory:', cluster: { id: 'along', solo: true } });
    await engine.ready(null, {});
    const desk = new ClientHandler(engine);
    const events = desk.session({});
    desk.submit({ commands: [encodeOpenSession('sixteen letters!')] });
    expect(await events.next()).toMatchObject([{ kind: 'state' }]);
    expect(await events.next()).toMatchObject([{ kind: 'opened', nonce: 'sixteen letters!' }]);
    await engine.close();
  });
});
