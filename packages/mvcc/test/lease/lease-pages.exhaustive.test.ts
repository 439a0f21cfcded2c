import { featureLevels, jobKey, jobOrder } from '@coterie/kv/commands';
import { SeededRandom } from '@coterie/raft/testing';
import { type FrozenPart, joinPages, type Page, pageLimits, withLeasePages, initialState } from '@coterie/store';
import { afterEach, expect, test } from 'vitest';
import { StoredPages, wholePage } from '../../../store/test/page-parts.js';
import { LeaseTable, pickedIdsAbove } from '../../src/apply/lease/lease-table.js';
import { checkSame } from '../generated-apply/same.js';
import { smallPages, usualPages } from './small-pages.js';
import { TableModel } from './table-model.js';

const seeds = Number(process.env['COTERIE_LEASE_SEEDS'] ?? 15);
const steps = 400;

afterEach(() => void Object.assign(pageLimits, usualPages));

function cutAnywhere(bytes: Uint8Array, random: SeededRandom): Page[] {
  const [pages, most] = [[] as Page[], random.pick([30, 300, 1_000])];
  for (let at = 0; at < bytes.length; at += pages.at(-1)!.length)
    pages.push(wholePage(bytes.subarray(at, at + 1 + random.nextInt(most))));
  return pages;
}

function change(model: TableModel, random: SeededRandom): void {
  const [what, nth, ttlMs] = [random.nextInt(12), random.nextInt(80), 1_000 * (1 + random.nextInt(9))];
  const key =
    nth % 8 === 0
      ? jobKey({ queue: 'q/', state: 'delayed', order: jobOrder(1), id: String(nth), losses: 0 })
      : `key ${nth}`;
  const ids = [...model.leases.keys()];
  const chosenId = random.pick([1, pickedIdsAbove]) + random.nextInt(200);
  if (what < 5 || ids.length === 0) model.put(key, model.grant(true, ttlMs), random.chance(0.1));
  else if (what === 5) model.grant(false, ttlMs, model.leases.has(chosenId) ? undefined : chosenId);
  else if (what < 9) model.put(key, what === 6 ? random.pick(ids) : ids[0], random.chance(0.1));
  else if (what === 9) model.renew(random.pick(ids));
  else if (what === 10) model.end(random.pick(ids));
  else model.put(key, model.owners.get(key));
}

/** Some proposals are lost, and some are overtaken by a renewal. */
function expire(model: TableModel, random: SeededRandom): void {
  const nowMs = (model.nowMs += 1_000);
  const due = [...model.leases.values()].filter(({ deadlineMs }) => deadlineMs <= nowMs);
  const taken = model.table.takeDue(nowMs, 1_000, 1_000).map(({ id }) => id);
  checkSame(taken.toSorted(), due.map(({ id }) => id).sort(), 'exactly the expired leases are due');
  for (const id of taken) {
    if (random.chance(0.7)) model.end(id);
    else if (random.chance(0.5)) model.renew(id);
  }
}

function checkLookups({ table, leases }: TableModel): void {
  checkSame(
    [...table.all()].map(({ id }) => id),
    [...leases.keys()],
    'leases are listed in the order of their grants',
  );
  for (const { id, deadlineMs, keys } of leases.values()) {
    const found = [table.usage(id)?.deadlineMs, table.keysOf(id).map((key) => [key, table.isJob(id, key)])];
    checkSame(found, [deadlineMs, [...keys.keys()].sort().map((key) => [key, keys.get(key)])], 'a lease is found');
  }
}

test.each(Array.from({ length: seeds }, (_, at) => at + 1))(
  'the lease table matches a model under random changes, freezes and reloads, seed %i',
  (seed) => {
    Object.assign(pageLimits, smallPages(seed));
    const [model, random] = [new TableModel(), new SeededRandom(seed)];
    const frozen: { part: Uint8Array | FrozenPart; expected: Uint8Array }[] = [];
    const freeze = () => frozen.push({ part: model.table.freeze(), expected: model.encode() });
    for (let step = 0; step < steps; step++) {
      if (step === steps / 2) {
        freeze();
        model.recordJobs(seed % 2 === 0);
        checkLookups(model);
      }
      const what = random.nextInt(200);
      if (what < 8) freeze();
      else if (what < 14) expire(model, random);
      else if (what < 18) checkLookups(model);
      else if (what < 20) model.table = LeaseTable.load(model.table.pages());
      else if (what === 20) model.table = LeaseTable.load(cutAnywhere(model.table.encode(), random));
      else if (what === 21) model.shift(random.pick([3, 2 ** 40]));
      else change(model, random);
    }
    for (const { part, expected } of frozen.reverse())
      checkSame(part instanceof Uint8Array ? part : part.finish(), expected, 'a frozen table does not change');
    expect(Buffer.compare(model.table.encode(), model.encode())).toBe(0);
  },
);

const nameOf = (nth: number, length = 40): string => String(nth).padStart(length, 'k');

function filled(keys: number, nameLength?: number): TableModel {
  const model = new TableModel();
  for (let nth = 0; nth < keys; nth++) model.put(nameOf(nth, nameLength), model.grant(true, 1e6 + ((nth * 7) % 31)));
  return model;
}

test('keys on different lease pages expire in deadline order, and in write order for equal deadlines', () => {
  Object.assign(pageLimits, smallPages(4));
  const { table, leases } = filled(300);
  const expected = [...leases.values()].sort((a, b) => a.deadlineMs - b.deadlineMs);
  expect(table.nextEndMs).toBe(1e6);
  const taken = Array.from({ length: 60 }, () => table.takeDue(2e6, 5, 5)).flat();
  expect(taken.map(({ id }) => id)).toEqual(expected.map(({ id }) => id));
});

test.each([8, 40, 300])(
  'a leased key of %i bytes has at most 100 bytes of overhead, and sparse pages merge',
  (length) => {
    pageLimits.bytes = 64 * (length + 28);
    pageLimits.garbageBytes = usualPages.garbageBytes / 8;
    const [keys, random] = [2_000, new SeededRandom(length)];
    const model = filled(keys, length);
    const { table } = model;
    // The last page has spare capacity.
    const perKey = (): number => (table.packedBytes - 3 * pageLimits.bytes) / table.count;
    let most = perKey();
    for (let step = 0; step < 2 * keys; step++) {
      const key = nameOf(random.nextInt(keys), length);
      model.put(key, step < keys ? model.owners.get(key) : model.grant(true, 1e6));
      most = Math.max(most, perKey());
    }
    for (let nth = 0; nth < keys; nth++) if (nth % 20 > 0) model.put(nameOf(nth, length), undefined);
    expect(Math.max(most, perKey())).toBeLessThanOrEqual(length + 100);
    expect(table.pages().length).toBeLessThan(12);
  },
);

test('a checkpoint writes only the changed parts of the lease table, also after a restart', async () => {
  const model = filled(3_000);
  let stored = new StoredPages();
  const checkpoint = async (): Promise<number[]> => {
    const state = withLeasePages({ ...initialState, featureLevel: featureLevels.leasePages }, model.table.pages());
    const written: number[] = [];
    ({ stored } = await stored.save(state, async (_, bytes) => void written.push(bytes.length)));
    return written;
  };
  const sum = (sizes: number[]): number => sizes.reduce((a, b) => a + b, 0);
  expect(sum(await checkpoint())).toBeGreaterThan(6 * pageLimits.bytes);
  // The table's head is always written.
  expect(await checkpoint()).toHaveLength(1);
  model.put(nameOf(7), undefined);
  model.renew(model.owners.get(nameOf(1_000))!);
  const patches = await checkpoint();
  expect(patches).toHaveLength(3);
  expect(sum(patches)).toBeLessThan(150);
  model.table = LeaseTable.load(model.table.pages());
  expect(sum(await checkpoint())).toBeLessThan(pageLimits.bytes);
  expect(Buffer.compare(joinPages(model.table.pages()), model.encode())).toBe(0);
});

test('leases with many keys are encoded in steps, and a renewal does not encode their keys again', () => {
  const model = new TableModel();
  const ids = Array.from({ length: 8 }, () => model.grant(false, 1e6));
  for (let nth = 0; nth < 1_600; nth++) model.put(nameOf(nth, 700), ids[nth % ids.length]);
  let taken = 1;
  for (const part = model.table.freeze() as FrozenPart; !part.step();) taken++;
  expect(taken).toBeGreaterThanOrEqual(ids.length);
  const known = new Set(model.table.pages());
  model.nowMs++;
  for (const id of ids) model.renew(id);
  const changed = model.table.pages().filter((page) => !known.has(page));
  expect(joinPages(changed).length).toBeLessThan(400);
  expect(Buffer.compare(LeaseTable.load(model.table.pages()).encode(), model.encode())).toBe(0);
});
