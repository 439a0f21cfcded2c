import { SeededRandom } from '@coterie/raft/testing';
import { drawRestoredUid } from '@coterie/session';
import { expect, test } from 'vitest';
import type { Identity } from '../../src/data-dir/identity.js';
import { OtherClusters } from '../../src/membership/other-clusters.js';

const uid = drawRestoredUid(new SeededRandom(1));

/** The restored sole voter 'b'. Its peer 'a' leads another restored cluster. */
class Restored {
  identity: Identity = { format: 1, clusterId: 'x', name: 'b', incarnation: 'restored', uid, memberId: 1 };
  #others = this.#start();

  restart(): void {
    this.#others = this.#start();
  }

  /** @param b the incarnation that the other cluster lists under this member's name */
  refusesBeside(b?: string, otherUid = uid + 1): boolean {
    const members = Object.entries({ a: 'a', c: 'c', ...(b === undefined ? {} : { b }) }).map(
      ([name, incarnation], i) => ({ id: i + 1, name, incarnation, voter: incarnation !== '' }),
    );
    const sender = { name: 'a', incarnation: 'a', state: 'member', uid: otherUid, names: ['a'] } as const;
    this.#others.observe(2, { ...sender, type: 'iam', url: 'm://a', leader: 'a', members });
    return this.#others.refusal !== undefined;
  }

  refusesBesideEmpty(incarnation: string): boolean {
    this.#others.observe(0, { type: 'iam', name: 'a', incarnation, state: 'empty', names: ['a'], url: 'm://a' });
    return this.#others.refusal !== undefined;
  }

  #start(): OtherClusters {
    return new OtherClusters({
      identity: this.identity,
      directory: { nameOfLink: () => 'a' } as never,
      status: () => ({ id: 1, conf: { voters: [1], votersOutgoing: [] } }) as never,
      noteIdentity: (fields) => {
        this.identity = { ...this.identity, ...fields };
      },
      now: () => 0,
      problem: () => undefined,
      reached: () => true,
      failed: () => false,
      answers: () => true,
    });
  }
}

test('a restored member refuses writes if another cluster has added its name, but nobody has joined under it', () => {
  expect(new Restored().refusesBeside('')).toBe(true);
});

test("a restored member refuses writes if a peer is in a new cluster, but not if in its backup's source", () => {
  const b = new Restored();
  expect(b.refusesBeside(undefined, 7)).toBe(false);
  b.identity = { ...b.identity, replaces: [7] };
  b.restart();
  expect([b.refusesBeside(undefined, 7), b.refusesBeside(undefined, 8)]).toEqual([false, true]);
});

test('a restored member still refuses writes after its name joins a rival cluster, and after a restart', () => {
  const b = new Restored();
  expect([b.refusesBeside(), b.refusesBeside('later')]).toEqual([true, true]);
  b.restart();
  expect(b.refusesBeside('later')).toBe(true);
});

test('a restored member refuses writes while a rival peer restarts, and accepts them once that peer is wiped', () => {
  const b = new Restored();
  expect([b.refusesBeside(), b.refusesBesideEmpty(''), b.refusesBesideEmpty('new')]).toEqual([true, true, false]);
});

test('a restored member still accepts writes after the replaced cluster drops its name, and after a restart', () => {
  const b = new Restored();
  expect([b.refusesBeside('earlier'), b.refusesBeside()]).toEqual([false, false]);
  b.restart();
  expect(b.refusesBeside()).toBe(false);
});

test('the identity stores the last 64 replaced clusters and the last 64 rival clusters, each once', () => {
  const b = new Restored();
  for (let i = 2; i < 400; i++) b.refusesBeside(i < 200 ? 'earlier' : undefined, uid + (i >> 1));
  const from = (first: number): number[] => Array.from({ length: 64 }, (_, i) => uid + first + i);
  expect(b.identity).toMatchObject({ replaces: from(36), rivals: from(136) });
});
