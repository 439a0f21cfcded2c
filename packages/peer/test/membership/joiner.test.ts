import { SeededRandom } from '@coterie/raft/testing';
import { describe, expect, test } from 'vitest';
import type { Identity } from '../../src/data-dir/identity.js';
import { Joiner } from '../../src/membership/joiner.js';
import { MembershipManager } from '../../src/membership/membership-manager.js';
import { decodeControl, encodeControl, type ControlMessage } from '../../src/network/control-message.js';
import { LinkDirectory } from '../../src/network/link-directory.js';
import { encodeMember } from '../../src/network/member-record.js';

const peers = { a: 'm://a', b: 'm://b', c: 'm://c' };
type Name = keyof typeof peers;

const conf = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

/** The joiners of three data directories, and the queue of messages between them. */
class World {
  readonly peers = new Map<Name, TestPeer>();
  readonly random = new SeededRandom(35);
  readonly said: { from: TestPeer; to: number; bytes: Uint8Array }[] = [];
  nowMs = 0;
  /** Selects the messages to drop. */
  loses: (to: number, type: string | undefined) => boolean = () => false;

  open(name: Name, incarnation = `${name}1`): TestPeer {
    const peer = new TestPeer(this, name, incarnation);
    this.peers.set(name, peer);
    return peer;
  }

  /** Runs this many rounds, in which every peer polls the others and gets their answers. */
  rounds(count: number): void {
    for (let i = 0; i < count; i++) {
      for (const peer of this.peers.values()) peer.tick();
      this.deliver();
      this.nowMs += 300;
    }
  }

  deliver(): void {
    for (let next = this.said.shift(); next !== undefined; next = this.said.shift()) {
      if (this.loses(next.to, decodeControl(next.bytes)?.type)) continue;
      const name = (['a', 'b', 'c'] as const)[next.to - 1]!;
      this.peers.get(name)?.hear(next.from.directory.self.id, next.bytes);
    }
  }
}

/** One data directory. It runs a joiner, and answers as a member once it has joined. */
class TestPeer {
  readonly directory: LinkDirectory;
  readonly persisted: Identity[] = [];
  readonly problems: string[] = [];
  joined: Identity | undefined;
  #joiner: Joiner;
  #manager: MembershipManager | undefined;

  constructor(
    readonly world: World,
    readonly name: Name,
    incarnation: string,
  ) {
    this.directory = new LinkDirectory(name, peers);
    const identity: Identity = { format: 1, clusterId: 'x', name, incarnation };
    this.#joiner = this.#newJoiner(identity);
  }

  tick(): void {
    if (this.#manager === undefined) this.#joiner.tick();
  }

  hear(link: number, bytes: Uint8Array): void {
    const message = decodeControl(bytes)!;
    if (this.#manager === undefined) this.#joiner.onControl(link, message);
    else this.#manager.onControl(link, message);
  }

  /** The process starts again with what was made durable. */
  restart(): void {
    if (this.joined === undefined) this.#joiner = this.#newJoiner(this.persisted.at(-1) ?? this.#joiner.identity);
  }

  #newJoiner(identity: Identity): Joiner {
    const { world, directory } = this;
    const host = {
      directory,
      random: world.random,
      now: () => world.nowMs,
      persist: (next: Identity) => void this.persisted.push(next),
      send: (to: number, message: ControlMessage) =>
        void world.said.push({ from: this, to, bytes: encodeControl(message) }),
      joined: (next: Identity) => this.#become(next),
      problem: (error: Error) => void this.problems.push(error.message),
      report: () => undefined,
      renew: () => undefined,
      supportedLevel: 1,
    };
    return new Joiner(host, identity, peers[this.name]);
  }

  #become(identity: Identity): void {
    this.joined = identity;
    const { world, directory } = this;
    directory.apply(identity.founders!.map((founder, i) => ({ id: i + 1, data: encodeMember(founder) })));
    this.#manager = new MembershipManager({
      diverged: () => expect.fail('the member was stopped'),
      directory,
      identity,
      status: () => ({ id: identity.memberId, role: 'follower', leader: 0, applied: 5, conf, progress: [] }) as never,
      send: (to, message) => void world.said.push({ from: this, to, bytes: encodeControl(message) }),
      removed: () => undefined,
      replaced: () => undefined,
      problem: () => undefined,
      now: () => 0,
      supportedLevel: 1,
      servedLevel: 1,
      featureLevel: () => 1,
      raiseLevel: () => undefined,
    });
  }
}

describe('a peer that joins with an empty disk', () => {
  const { incarnation, names } = { incarnation: 'a1', names: ['a', 'b', 'c'] };
  const member = (id: number, name: Name, of: string) => ({ id, name, incarnation: of, voter: true });
  const before = [member(1, 'a', 'a0'), member(2, 'b', 'b0'), member(3, 'c', 'c0')];
  const now = [member(3, 'c', 'c0'), member(9, 'b', 'b1'), member(12, 'a', incarnation)];

  function problemsWith(b: object, c: object): readonly string[] {
    const world = new World();
    const peer = world.open('a', incarnation);
    const say = (link: number, name: Name, of: string, more: object): void => {
      const description = {
        type: 'iam',
        name,
        incarnation: of,
        state: 'member',
        uid: 7,
        names,
        url: peers[name],
        founders: [],
        ...more,
      };
      peer.hear(link, Buffer.from(JSON.stringify(description)));
    };
    for (; world.nowMs < 9_000; world.nowMs += 300) {
      say(2, 'b', 'b1', b);
      const answer = typeof c === 'function' ? (c as (ms: number) => object | undefined)(world.nowMs) : c;
      if (answer !== undefined) say(3, 'c', 'c0', answer);
      peer.tick();
    }
    return peer.problems;
  }

  test('judges whether the quorum is lost from the answer with the highest applied index', () => {
    expect(problemsWith({ members: before, appliedIndex: 5 }, { members: now, appliedIndex: 20 })).toEqual([]);
    expect(problemsWith({ members: before, appliedIndex: 20 }, { members: now, appliedIndex: 5 }).join()).toContain(
      'lost its quorum',
    );
  });

  test('does not advise a recovery when a peer was restored, even before that peer leads', () => {
    expect(problemsWith({ members: now, appliedIndex: 1, uid: 8 }, { members: before, appliedIndex: 5 })).toEqual([]);
  });

  test('counts a founder toward the quorum even if it has not yet learned of the bootstrap', () => {
    const members = [member(1, 'a', 'a0'), member(2, 'b', 'b1'), member(3, 'c', 'c0')];
    expect(problemsWith({ members, appliedIndex: 5 }, { state: 'promised' })).toEqual([]);
  });

  test.each(['member', 'promised'])(
    "does not advise a recovery because of a late answer from a peer's former disk, in the state '%s'",
    (state) => {
      const current = { members: now, appliedIndex: 20 };
      const late = { state, incarnation: 'former', members: before, appliedIndex: 5 };
      expect(problemsWith(current, () => late).join()).toContain('lost its quorum');
      expect(problemsWith(current, (ms: number) => (ms % 4_200 === 0 ? late : current))).toEqual([]);
      expect(problemsWith(current, (ms: number) => (ms === 0 ? late : undefined))).toEqual([]);
    },
  );

  test('does not report a lost quorum while a member reports a leader', () => {
    const behind = { members: before, appliedIndex: 5 };
    expect(problemsWith(behind, behind).join()).toContain('lost its quorum');
    expect(problemsWith(behind, { ...behind, leader: 'c' })).toEqual([]);
  });
});

describe('bootstrap from a static list', () => {
  test('waits until all peers are up, and makes them members of one cluster', () => {
    const world = new World();
    const a = world.open('a');
    const b = world.open('b');
    world.rounds(20);
    expect([a.joined, b.joined]).toEqual([undefined, undefined]);
    const c = world.open('c');
    world.rounds(5);
    const uid = a.joined?.uid;
    expect(uid).toBeGreaterThan(0);
    expect([a, b, c].map((peer) => [peer.joined?.uid, peer.joined?.memberId])).toEqual([
      [uid, 1],
      [uid, 2],
      [uid, 3],
    ]);
  });

  test('waits until every peer has stored its promise', () => {
    const world = new World();
    const [a, , c] = (['a', 'b', 'c'] as const).map((name) => world.open(name));
    world.loses = (to, type) => to === 3 && type === 'promise';
    world.rounds(10);
    expect([a?.joined, c?.persisted]).toEqual([undefined, []]);
    world.loses = () => false;
    world.rounds(5);
    expect([a?.joined?.memberId, c?.joined?.memberId]).toEqual([1, 3]);
  });

  test('keeps the same cluster uid if the first peer restarts midway', () => {
    const world = new World();
    const a = world.open('a');
    const b = world.open('b');
    const c = world.open('c');
    for (let i = 0; i < 3; i++) {
      a.tick();
      world.deliver();
      a.restart();
    }
    world.rounds(5);
    expect(new Set(a.persisted.map(({ uid }) => uid)).size).toBe(1);
    expect(new Set([a, b, c].map((peer) => peer.joined?.uid)).size).toBe(1);
  });

  test('is not repeated by a wiped first peer if the others are members', () => {
    const world = new World();
    for (const name of ['a', 'b', 'c'] as const) world.open(name);
    world.rounds(5);
    const uid = world.peers.get('b')?.joined?.uid;
    expect(uid).toBeGreaterThan(0);
    const wiped = world.open('a', 'a2');
    world.rounds(20);
    expect(wiped.joined).toBeUndefined();
    expect(wiped.persisted).toEqual([]);
    expect(['b', 'c'].map((name) => world.peers.get(name as Name)?.joined?.uid)).toEqual([uid, uid]);
  });

  test('is not repeated by a wiped majority while the remaining member is down, or after it returns', () => {
    const world = new World();
    for (const name of ['a', 'b', 'c'] as const) world.open(name);
    world.rounds(5);
    const b = world.peers.get('b')!;
    world.peers.delete('b');
    const wiped = world.open('a', 'a2');
    world.open('c', 'c2');
    world.rounds(20);
    expect(wiped.joined).toBeUndefined();
    world.peers.set('b', b);
    world.rounds(20);
    // Two of three disks are lost. No second cluster may be bootstrapped, and the lost quorum is reported.
    expect(wiped.joined).toBeUndefined();
    expect(wiped.problems.join()).toContain('lost its quorum');
  });
});
