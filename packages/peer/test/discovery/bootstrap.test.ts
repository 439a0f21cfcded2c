import { SeededRandom } from '@coterie/raft/testing';
import { describe, expect, test } from 'vitest';
import type { BootstrapRecord } from '../../src/data-dir/bootstrap-record.js';
import { decodeAnnouncement, encodeAnnouncement, type Announcement } from '../../src/discovery/announcement.js';
import { Bootstrap, patienceMs } from '../../src/discovery/bootstrap.js';
import { chooseFounders } from '../../src/discovery/founder-choice.js';

/** Random schedules per property. */
const seeds = Number(process.env['COTERIE_BOOTSTRAP_SEEDS'] ?? 100);

/** A data directory and its process. It keeps every announcement that it has made, so that old ones can be replayed. */
class Node {
  readonly name: string;
  readonly history: Announcement[] = [];
  bootstrap: Bootstrap;
  readonly #world: World;
  #disk: BootstrapRecord | undefined;

  constructor(world: World, name: string) {
    this.name = name;
    this.#world = world;
    this.bootstrap = this.restart();
    this.history.push(this.#announce());
  }

  get record(): BootstrapRecord {
    return this.bootstrap.record;
  }

  /** The uid of the cluster that this node has founded, or would join. */
  get outcome(): number | undefined {
    return this.bootstrap.committed?.uid ?? this.record.existing;
  }

  restart(): Bootstrap {
    const world = this.#world;
    const persist = (record: BootstrapRecord): void => {
      const before = this.#disk?.promise?.uid;
      if (before !== undefined && before !== record.promise?.uid) world.dropped.add(before);
      this.#disk = record;
    };
    const host = { incarnation: this.name, random: world.random, now: () => world.nowMs, persist };
    return (this.bootstrap = new Bootstrap(host, this.#disk));
  }

  /** @param complete whether every address in the view has answered */
  step(others: readonly Announcement[], complete = true): void {
    const founders = complete ? chooseFounders([this.#announce(), ...others]).founders : undefined;
    this.bootstrap.step({ others, founders });
    const { committed } = this.bootstrap;
    if (committed !== undefined) this.#world.committed.add(committed.uid);
    const choice = founders === undefined ? {} : { choice: founders.map(({ incarnation }) => incarnation) };
    this.history.push({ ...this.#announce(), ...choice });
  }

  #announce(): Announcement {
    const { name } = this;
    const uid = this.bootstrap.committed?.uid;
    const self = { name, incarnation: name, url: `m://${name}` };
    if (uid !== undefined) return { ...self, epoch: 0, memberOf: uid };
    return { ...self, rank: 0, expect: this.#world.expect, ...this.record };
  }
}

class World {
  readonly random: SeededRandom;
  readonly expect: number;
  readonly nodes: ReadonlyMap<string, Node>;
  /** The proposals that a founder acted on as committed, and those whose promise a node dropped. */
  readonly committed = new Set<number>();
  readonly dropped = new Set<number>();
  nowMs = 0;

  constructor(names: string, expected: number, seed = 1) {
    this.random = new SeededRandom(seed);
    this.expect = expected;
    this.nodes = new Map(names.split('').map((name) => [name, new Node(this, name)]));
  }

  at(name: string): Node {
    return this.nodes.get(name)!;
  }

  /** Each of `names` takes a step, with the latest announcements of `view`. */
  step(names: string, view: string, complete = true): void {
    for (const name of names) {
      const others = view.split('').filter((other) => other !== name);
      this.at(name).step(
        others.map((other) => this.at(other).history.at(-1)!),
        complete,
      );
    }
  }

  run(names: string, rounds = 12, stepMs = 0): void {
    for (let round = 0; round < rounds; round++, this.nowMs += stepMs) this.step(names, names);
  }

  outcomes(names: string): readonly (number | undefined)[] {
    return [...new Set(names.split('').map((name) => this.at(name).outcome))];
  }

  pick<T>(from: ArrayLike<T>): T {
    return from[this.random.nextInt(from.length)]!;
  }

  /** One random event: a restart, a timeout, or a step that may see old announcements or miss some. */
  disturb(name: string, view: string): void {
    const node = this.at(name);
    const roll = this.random.nextInt(40);
    if (roll === 0 && node.bootstrap.committed === undefined) node.restart();
    if (roll < 4) this.nowMs += 2 * patienceMs;
    const all = view.split('').filter((other) => other !== name);
    const answering = all.filter(() => this.random.nextInt(12) > 0);
    const heard = answering.map((other) => {
      const { history } = this.at(other);
      return this.random.nextInt(8) === 0 ? this.pick(history.slice(-12)) : history.at(-1)!;
    });
    node.step(heard, answering.length === all.length);
  }
}

const oneCluster = [expect.any(Number)];

describe('bootstrap from discovered peers', () => {
  test('five peers with expect: 3 bootstrap one cluster, whose founders are the first three by name', () => {
    const world = new World('abcde', 3);
    world.run('edcba');
    expect(world.outcomes('abcde')).toEqual(oneCluster);
    expect(world.at('c').bootstrap.committed?.founders.map(({ name }) => name)).toEqual(['a', 'b', 'c']);
    expect(world.at('d').bootstrap.committed).toBeUndefined();
  });

  test('with expect: 1, a peer bootstraps a cluster alone', () => {
    const world = new World('a', 1);
    world.run('a');
    expect(world.committed.size).toBe(1);
  });

  test('no peer proposes a cluster while an expected peer is missing or silent', () => {
    const world = new World('abc', 3);
    world.run('ab');
    for (let round = 0; round < 9; round++) world.step('abc', 'abc', false);
    expect([...world.nodes.values()].map(({ record }) => record)).toEqual(Array(3).fill({ epoch: 0 }));
  });

  test('peers keep their promise to one set of founders when they later discover a different set', () => {
    const world = new World('abcd', 3);
    world.step('cdacda', 'acd');
    const { promise, vote } = world.at('a').record;
    expect(vote?.accepted?.commit).toBe(true);
    world.run('bcd');
    expect([world.at('c').record.promise, world.at('d').record.promise]).toEqual([promise, promise]);
    expect(world.committed.size).toBe(0);
  });

  test('two groups that share only a peer that is not a founder commit only one cluster', () => {
    const world = new World('abcxdef', 3);
    world.step('bcxabcxabcab', 'abcx');
    expect(world.committed.size).toBe(1);
    world.run('defx', 60, 1000);
    expect(world.committed.size).toBe(1);
    expect(world.at('d').record).toEqual({ epoch: 0 });
  });

  test('founders withdraw the proposal of a lost proposer, which cannot commit it when it returns', () => {
    const world = new World('abcd', 3);
    world.step('bcabc', 'abc');
    const late = ['b', 'c'].map((name) => world.at(name).history.at(-1)!);
    world.run('bcd', 40, 1000);
    expect(world.outcomes('bcd')).toEqual(oneCluster);
    for (let i = 0; i < 5; i++) world.at('a').step(late);
    expect(world.at('a').record.vote?.accepted?.commit).toBe(true);
    expect(world.committed.size).toBe(1);
  });

  test('founders finish a proposal that may have been committed before its proposer was lost', () => {
    const world = new World('abcd', 3);
    world.step('bcabca', 'abc');
    world.at('b').step([world.at('a').history.at(-1)!], false);
    const { uid } = world.at('a').record.promise!;
    world.run('bcd', 40, 1000);
    expect(world.at('c').bootstrap.committed?.uid).toBe(uid);
    expect([...world.committed]).toEqual([uid]);
  });

  test('the remaining peers adopt the cluster uid that a proposer committed but never announced', () => {
    const world = new World('abcde', 5);
    world.step('bcdeabcdea', 'abcde');
    world.step('b', 'ab', false);
    world.step('c', 'ac', false);
    world.step('a', 'abc', false);
    const { uid } = world.at('a').bootstrap.committed!;
    world.step('d', 'd', false);
    world.nowMs += 2 * patienceMs;
    world.step('d', 'd', false);
    world.run('bde', 40, 1000);
    expect(world.outcomes('bde')).toEqual([uid]);
  });

  test('no cluster is bootstrapped if a founder has seen an existing cluster, even after its restart', () => {
    const world = new World('abc', 3);
    world.at('c').bootstrap.sawCluster(77);
    world.at('c').restart();
    world.run('abc', 30, 1000);
    expect(world.committed.size).toBe(0);
  });
});

describe('bootstrap under random schedules', () => {
  test('views that overlap in one peer never yield two clusters, or drop a promise to a committed proposal', () => {
    let committed = 0;
    let withdrawn = 0;
    for (let seed = 1; seed <= seeds; seed++) {
      const world = new World('abcdefx', 1 + (seed % 4), seed);
      for (let phase = 0; phase < 12; phase++) {
        const view = `${'abcdef'.replace(/./g, (name) => (world.random.nextInt(2) === 0 ? name : ''))}x`;
        for (let i = world.random.nextInt(10 * view.length); i > 0; i--) world.disturb(world.pick(view), view);
      }
      expect(world.committed.size, `seed ${seed}`).toBeLessThanOrEqual(1);
      for (const uid of world.committed) expect(world.dropped.has(uid), `seed ${seed}`).toBe(false);
      committed += world.committed.size;
      withdrawn += world.dropped.size;
    }
    expect(Math.min(committed, withdrawn)).toBeGreaterThan(seeds / 10);
  });

  test('a proposal is never both committed and withdrawn when founders miss most announcements', () => {
    const outcomes = new Set<string>();
    for (let seed = 1; seed <= seeds; seed++) {
      const world = new World('abcde', 5, seed);
      world.step('bcdeabcdea', 'abcde');
      for (let i = 0; i < 150; i++) {
        if (world.random.chance(0.3)) world.nowMs += 2 * patienceMs;
        const name = world.pick(i < 10 && seed % 2 === 0 ? 'bcde' : 'abcde');
        const heard = [...world.nodes.values()]
          .filter((other) => other.name !== name && world.random.chance(0.25))
          .map(({ history }) => history.findLast(({ memberOf }) => memberOf === undefined)!);
        world.at(name).step(heard, false);
      }
      outcomes.add(`${world.committed.size} committed, ${world.dropped.size} withdrawn`);
    }
    expect([...outcomes]).toEqual(expect.arrayContaining(['1 committed, 0 withdrawn', '0 committed, 1 withdrawn']));
    expect(outcomes).not.toContain('1 committed, 1 withdrawn');
  });

  test('the remaining peers form one cluster if a minority of the founders is lost at any moment', () => {
    for (let seed = 1; seed <= seeds; seed++) {
      const names = seed % 2 === 0 ? 'abcd' : 'abcdefg';
      const world = new World(names, seed % 2 === 0 ? 3 : 5, seed);
      for (let i = world.random.nextInt(20 * names.length); i > 0; i--) world.disturb(world.pick(names), names);
      let left = names;
      while (left.length > world.expect) left = left.replace(world.pick(left.slice(0, 3)), '');
      for (let round = 0; round < 400 && world.outcomes(left).includes(undefined); round++) {
        for (const name of left) {
          const uid = world.outcomes(left).find((outcome) => outcome !== undefined);
          if (uid !== undefined) world.at(name).bootstrap.sawCluster(uid);
        }
        world.run(left, 1, 500);
      }
      expect(world.outcomes(left), `seed ${seed}`).toEqual(oneCluster);
      expect(world.committed.size, `seed ${seed}`).toBeLessThanOrEqual(1);
    }
  });
});

describe('bootstrap announcements', () => {
  const world = new World('abc', 3);
  world.step('bcabca', 'abc');
  const valid = world.at('a').history.at(-1)!;

  test('are unchanged by encoding and decoding', () => {
    expect(decodeAnnouncement(encodeAnnouncement(valid))).toEqual(valid);
  });

  test.each([
    { url: 'no url' },
    { epoch: -1 },
    { peers: [7] },
    { choice: 'a' },
    { promise: { uid: 1, founders: [] } },
    { promise: { uid: 1, founders: [null] } },
    { vote: { round: 0, accepted: { round: 0 } } },
    { memberOf: null },
  ])('are dropped when a field is malformed: %j', (damage) => {
    expect(decodeAnnouncement(Buffer.from(JSON.stringify({ ...valid, ...damage })))).toBeUndefined();
  });
});
