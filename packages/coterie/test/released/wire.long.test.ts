import { MemoryNetwork, type Message, type Transport } from '@coterie/raft';
import { decodeMessages, encodeMessages } from '@coterie/transport-ws';
import assert from 'node:assert';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openPeer, type Peer, type PeerOptions } from '../../src/index.js';
import { until } from '@coterie/test-support/until';
import { describe as read } from './content.mjs';
import { importInstalled, importRelease } from './import-release.js';
import { fixture, releasesWithBuilds } from './released-build.mjs';

let root: string;
beforeAll(() => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-wire-'));
});
afterAll(() => fs.rmSync(root, { recursive: true, force: true }));

const peers = { a: 'memory://a', b: 'memory://b', c: 'memory://c' };
type Name = keyof typeof peers;
type Open = (options: PeerOptions) => Promise<Peer>;

/** Of a log so short that whoever comes anew needs a snapshot. */
const limits = { entryCommands: 1, trailingEntries: 1, trailingBytes: 1 };

/** After so many entries members tell each other their state hashes. */
const entries = 1100;
/** All of them fill the first segment of a log, which is let go as a whole. */
const value = 'v'.repeat(5000);

/** What one peer says to the others. */
class Said {
  readonly messages: Message[][] = [];
  /** By the type of a control message and the state of its sender, the names of its fields: the most that were seen. */
  readonly control = new Map<string, readonly string[]>();
  /** Snapshots that the other end has taken. */
  snapshots = 0;

  /** A transport that writes down what is given to it. */
  on(transport: Transport): Transport {
    const send = transport.send.bind(transport);
    const sendBytes = transport.sendBytes.bind(transport);
    transport.send = (to, messages) => {
      if (this.messages.length < 500) this.messages.push(structuredClone([...messages]));
      send(to, messages);
    };
    transport.sendBytes = (to, bytes) => {
      if (bytes[1] === '{'.charCodeAt(0)) this.#control(JSON.parse(Buffer.from(bytes.subarray(1)).toString()));
      sendBytes(to, bytes);
    };
    const sendSnapshot = transport.sendSnapshot.bind(transport);
    transport.sendSnapshot = async (...args) => {
      const end = await sendSnapshot(...args);
      if (end === 'ok') this.snapshots++;
      return end;
    };
    return transport;
  }

  #control(message: { readonly type: string; readonly state: string }): void {
    const kind = `${message.type} of a peer that is ${message.state}`;
    // Control messages are JSON objects: the order of their fields has no meaning.
    const fields = Object.keys(message).sort();
    if (fields.length > (this.control.get(kind)?.length ?? 0)) this.control.set(kind, fields);
  }
}

/**
 * A founds a cluster with two released peers, leads, lets in one with a new disk, and comes back with one itself. The
 * logs are short, so each of the two is given a snapshot.
 */
async function everythingSaid(openA: Open, openOthers: Open): Promise<Said> {
  const said = new Said();
  const saidByOthers = new Said();
  const network = new MemoryNetwork();
  const running = new Map<Name, Peer>();
  const start = async (name: Name): Promise<Peer> => {
    await running.get(name)?.close();
    const common = { name, dataDir: ':memory:', cluster: { id: 'wire', peers }, electionTimeoutMs: 500, limits };
    const transport = network.transport();
    const peer =
      name === 'a'
        ? await openA({ ...common, transport: said.on(transport) })
        : await openOthers({ ...common, transport: saidByOthers.on(transport) });
    running.set(name, peer);
    return peer;
  };
  try {
    const [a] = await Promise.all([start('a'), start('b'), start('c')]);
    await a.ready();
    await a.transferLeadership({ to: 'a' });
    await Promise.all(Array.from({ length: entries }, (_, n) => a.put(`k${n}`, value)));
    await until('state hashes', async () => [...said.control.keys()].find((kind) => kind.startsWith('hashes')));
    let revision = entries / 2;
    // Each writes two checkpoints: its log is let go behind the one before the last.
    for (const peer of [...running.values(), ...running.values()]) await peer.compact(revision++, { physical: true });
    // Whoever leads lets the newcomer in; on a busy machine that may have become another one.
    await until(
      'a newcomer that a let in',
      async () => {
        await a.transferLeadership({ to: 'a' });
        await (await start('c')).ready();
        // It has the vote of the one that it replaces, or another loss would be one too many.
        await until('three voters', async () => {
          const members = await a.members.list();
          return members.length === 3 && members.every(({ voter }) => voter) ? true : undefined;
        });
        return [...said.control.keys()].find((kind) => kind.startsWith('joined'));
      },
      90_000,
    );
    expect(said.snapshots).toBeGreaterThan(0);
    const again = await start('a');
    await again.ready();
    expect(saidByOthers.snapshots).toBeGreaterThan(0);
    const contents = await Promise.all([...running.values()].map(async (peer) => (await read(peer)).entries));
    expect(contents).toEqual(contents.map(() => contents[0]));
    expect(contents[0]).toHaveLength(entries);
  } finally {
    await Promise.all([...running.values()].map((peer) => peer.close()));
  }
  return said;
}

describe.each(releasesWithBuilds)('to peers of %s', (release) => {
  test('the current build sends the same Raft frames and control message fields', { timeout: 180_000 }, async () => {
    const folder = path.join(root, release);
    const released = await importRelease(release, folder);
    const codec: { encodeMessages: typeof encodeMessages; decodeMessages: typeof decodeMessages } =
      await importInstalled(folder, '@coterie/transport-ws');

    const { newestFeatureLevel } = JSON.parse(fs.readFileSync(fixture(release, 'manifest.json'), 'utf8'));
    const expected = ['who', 'iam', 'promise', 'join', 'joined', 'hashes', 'standing'];

    const was = await everythingSaid(released.openPeer, released.openPeer);
    const now = await everythingSaid(
      (options) => openPeer({ ...options, featureLevelMax: newestFeatureLevel }),
      released.openPeer,
    );
    for (const { control } of [was, now]) {
      const types = new Set([...control.keys()].map((kind) => kind.split(' ')[0]));
      expect(types).toEqual(new Set(expected));
    }
    // In which state a peer asks is a matter of time now and then.
    const both = [...now.control].filter(([kind]) => was.control.has(kind));
    expect(both.length).toBeGreaterThan(5);
    for (const [kind, fields] of both) expect(fields, kind).toEqual(was.control.get(kind));

    for (const messages of now.messages) {
      const frame = encodeMessages(messages);
      expect(Buffer.from(frame).equals(codec.encodeMessages(messages))).toBe(true);
      // `toEqual` takes most of a minute for these megabytes.
      assert.deepStrictEqual(codec.decodeMessages(frame), decodeMessages(frame));
      expect(decodeMessages(frame)).toHaveLength(messages.length);
    }
  });
});
