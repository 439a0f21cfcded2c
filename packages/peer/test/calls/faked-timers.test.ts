import { freePorts } from '@coterie/examples/free-ports';
import { afterEach, expect, it, vi } from 'vitest';
import { openPeer } from '../../src/index.js';

afterEach(() => {
  vi.useRealTimers();
});

it('a cluster opened under fake timers and clocks serves calls, also after real timers are restored', async () => {
  vi.useFakeTimers({
    toFake: ['setTimeout', 'setInterval', 'setImmediate', 'clearTimeout', 'clearInterval', 'Date', 'performance'],
  });
  const names = ['a', 'b', 'c'];
  const ports = await freePorts(names.length);
  const list = Object.fromEntries(names.map((name, i) => [name, `ws://127.0.0.1:${ports[i]}`]));
  const peers = await Promise.all(
    names.map((name, i) =>
      openPeer({ name, dataDir: ':memory:', listen: { port: ports[i]! }, cluster: { id: 'faked', peers: list } }),
    ),
  );
  try {
    for (const peer of peers) await peer.put('last', peer.name);
    expect((await peers[0]!.get('last'))?.value).toBe('c');
    vi.useRealTimers();
    await peers[1]!.put('last', 'real');
    expect((await peers[2]!.get('last'))?.value).toBe('real');
  } finally {
    await Promise.all(peers.map((peer) => peer.close()));
  }
});
