import type { ConfState, Entry, Index, Term } from '../core/messages.js';
import type { AppendBatch, HardState } from '../core/ready.js';
import type { LoadedLog } from '../ports/log-storage.js';
import { check, assertEntries, assertEqual, entries, type LogDriver, markConf, text } from './log-driver.js';
import { SeededRandom } from './seeded-random.js';
import { pause, rejects } from './transport-ends.js';

const small = (index: Index, term: Term, bytes = 3): Entry => ({
  index,
  term,
  kind: 'normal',
  data: new Uint8Array(bytes).fill(index & 255),
});

/** A reference model of the log's contract. */
class LogModel {
  start: { readonly index: Index; readonly term: Term } = { index: 0, term: 0 };
  conf: ConfState | undefined;
  entries: Entry[] = [];
  hardState: HardState = { term: 0, vote: 0, commit: 0 };

  take({ snapshot, entries: given = [], hardState }: Partial<AppendBatch>): void {
    if (snapshot !== undefined) {
      this.start = { index: snapshot.index, term: snapshot.term };
      this.conf = snapshot.conf;
      this.entries = [];
    }
    const [first] = given;
    if (first !== undefined) this.entries.length = first.index - this.start.index - 1;
    this.entries.push(...given);
    if (hardState !== undefined) this.hardState = hardState;
  }

  get last(): { readonly index: Index; readonly term: Term } {
    return this.entries.at(-1) ?? this.start;
  }

  /** @throws Error unless the log matches the model. It may start later if entries were released */
  assertMatches(loaded: LoadedLog, released: Index): void {
    // Released entries are committed, even if the last written commit index is lower.
    const commit = Math.max(this.hardState.commit, loaded.start.index);
    assertEqual(loaded.hardState, { ...this.hardState, commit }, 'the hard state');
    check(loaded.start.index <= Math.max(released, this.start.index), 'only what was released is gone', loaded.start);
    check(loaded.start.index >= this.start.index, 'nothing from before the mark is left', loaded.start);
    assertEqual(loaded.conf, this.conf, 'the configuration');
    assertEntries(loaded, this.entries.slice(loaded.start.index - this.start.index));
  }
}

async function answersEmptyBatches(driver: LogDriver): Promise<void> {
  await Promise.all([
    driver.append({}),
    driver.append({ entries: [small(1, 1)] }),
    driver.append({ mustSync: false }),
    driver.append({ hardState: { term: 1, vote: 2, commit: 0 } }),
    driver.append({}),
  ]);
  assertEqual(driver.done, [1, 2, 3, 4, 5], 'the order of answers');
  assertEntries(await driver.reopen(), [small(1, 1)]);
}

async function keepsLargeEntries(driver: LogDriver): Promise<void> {
  const large = [3, 2_000_000, 0, 70_000, 1].map((bytes, i) => small(i + 1, 1, bytes));
  await driver.append({ entries: large });
  await driver.append({ entries: [small(6, 1, 1_000_000)] });
  const loaded = await driver.reopen();
  assertEqual(
    loaded.entries.map(({ data }) => data.length),
    [3, 2_000_000, 0, 70_000, 1, 1_000_000],
    'the sizes',
  );
  check(
    loaded.entries.every(({ data, index }) => data.every((byte) => byte === (index & 255))),
    'the bytes are those that were given',
  );
}

async function replacesTheFirst(driver: LogDriver): Promise<void> {
  await driver.append({ entries: entries(1, 5, 1) });
  await driver.append({ entries: entries(1, 2, 4) });
  assertEntries(await driver.reopen(), entries(1, 2, 4));
}

async function forgetsWhatWasReplaced(driver: LogDriver): Promise<void> {
  await driver.append({ entries: entries(1, 80, 1) });
  await driver.append({ entries: entries(10, 1, 2) });
  const kept = [...entries(1, 9, 1), ...entries(10, 1, 2)];
  for (let life = 0; life < 3; life++) {
    assertEntries(await driver.reopen(), kept);
    // At an index where the old log had an entry of an older term.
    const next = small(kept.length + 1, 2 + life);
    kept.push(next);
    await driver.append({ entries: [next] });
  }
  assertEntries(await driver.reopen(), kept);
}

async function replacesWithinOneSync(driver: LogDriver): Promise<void> {
  await Promise.all([
    driver.append({ entries: entries(1, 6, 1) }),
    driver.append({ entries: entries(3, 1, 2) }),
    driver.append({ entries: entries(4, 2, 2) }),
    driver.append({ entries: entries(2, 1, 3) }),
  ]);
  assertEntries(await driver.reopen(), [...entries(1, 1, 1), ...entries(2, 1, 3)]);
}

async function keepsTheNewestVote(driver: LogDriver): Promise<void> {
  for (let term = 1; term <= 6; term++) {
    const votes = [0, 3, 3].map((vote, i) => driver.append({ hardState: { term, vote, commit: 0 }, mustSync: i < 2 }));
    await Promise.all(votes);
    assertEqual((await driver.reopen()).hardState, { term, vote: 3, commit: 0 }, 'the hard state');
  }
}

async function keepsTheVoteOverReleases(driver: LogDriver): Promise<void> {
  const hardState = { term: 9, vote: 4, commit: 0 };
  await driver.append({ hardState });
  for (let index = 1; index <= 60; index++) await driver.append({ entries: [small(index, 9, 400)] });
  driver.log.release({ index: 55, term: 9 });
  await driver.append({ entries: [small(61, 9)] });
  const { hardState: found, start } = await driver.reopen();
  assertEqual([found.term, found.vote], [9, 4], 'term and vote, written before what was released');
  check(found.commit >= start.index, 'the commit index is not below the start', found);
}

async function keepsTheMarkOverReleases(driver: LogDriver): Promise<void> {
  await driver.append({ snapshot: { index: 10, term: 2, conf: markConf, size: 5 } });
  for (let index = 11; index <= 70; index++) await driver.append({ entries: [small(index, 2, 400)] });
  driver.log.release({ index: 60, term: 2 });
  for (let life = 0; life < 2; life++) assertEqual((await driver.reopen()).conf, markConf, 'the configuration');
}

async function takesTheNewestMark(driver: LogDriver): Promise<void> {
  await driver.append({ entries: entries(1, 30, 1) });
  const later = { ...markConf, learners: [77] };
  await driver.append({ snapshot: { index: 40, term: 2, conf: markConf, size: 5 } });
  await driver.append({ snapshot: { index: 90, term: 3, conf: later, size: 6 } });
  for (let life = 0; life < 2; life++) {
    const loaded = await driver.reopen();
    assertEqual(loaded.start, { index: 90, term: 3 }, 'the start');
    assertEqual(loaded.conf, later, 'the configuration');
    assertEntries(loaded, []);
  }
  await driver.append({ entries: [small(91, 3)] });
  assertEntries(await driver.reopen(), [small(91, 3)]);
}

async function ignoresOldReleases(driver: LogDriver): Promise<void> {
  await driver.append({ snapshot: { index: 50, term: 3, conf: markConf, size: 5 } });
  await driver.append({ entries: [small(51, 3), small(52, 3)] });
  for (const index of [1, 50, 49]) driver.log.release({ index, term: index === 50 ? 3 : 1 });
  const loaded = await driver.reopen();
  assertEqual(loaded.start, { index: 50, term: 3 }, 'the start');
  assertEntries(loaded, [small(51, 3), small(52, 3)]);
}

async function releasesEverything(driver: LogDriver): Promise<void> {
  for (let index = 1; index <= 40; index++) await driver.append({ entries: [small(index, 1, 300)] });
  driver.log.release({ index: 40, term: 1 });
  const { start, entries: found } = await driver.reopen();
  assertEqual(start.index + found.length, 40, 'the last index');
  await driver.append({ entries: [small(41, 2)] });
  assertEqual((await driver.reopen()).entries.at(-1)?.index, 41, 'the last index');
}

async function loadsForGood(driver: LogDriver): Promise<void> {
  await driver.append({ entries: entries(1, 4, 1) });
  const loaded = await driver.reopen();
  const before = text(loaded.entries);
  await driver.append({ entries: entries(2, 5, 2), hardState: { term: 2, vote: 1, commit: 1 } });
  driver.log.release({ index: 1, term: 1 });
  check(text(loaded.entries) === before && loaded.entries.length === 4, 'what was loaded does not move');
  assertEqual(loaded.hardState, { term: 0, vote: 0, commit: 0 }, 'the loaded hard state');
}

async function losesNothingDone(driver: LogDriver): Promise<void> {
  driver.needsCrash();
  let index = 0;
  for (let life = 0; life < 4; life++) {
    for (let more = 0; more < 5; more++) {
      index++;
      await driver.append({ entries: [small(index, 1)], hardState: { term: 1 + life, vote: 2, commit: 0 } });
    }
    // Still pending when the process dies.
    for (let more = 1; more <= 3; more++) {
      driver.append({ entries: [small(index + more, 1)] }).catch(() => undefined);
    }
    const loaded = await driver.crash();
    const last = loaded.entries.at(-1)?.index ?? 0;
    check(last >= index && last <= index + 3, `entries up to ${index} were done and are there`, last);
    assertEqual(loaded.hardState, { term: 1 + life, vote: 2, commit: 0 }, 'the hard state');
    assertEntries(
      loaded,
      Array.from({ length: last }, (_, i) => small(i + 1, 1)),
    );
    index = last;
  }
}

async function leavesNoHoles(driver: LogDriver): Promise<void> {
  driver.needsCrash();
  await driver.append({ entries: [small(1, 1)] });
  // Each batch's term records how many batches came before it.
  for (let index = 2; index <= 40; index++) {
    driver
      .append({ entries: [small(index, index)], hardState: { term: index, vote: 0, commit: 0 } })
      .catch(() => undefined);
    if (index === 20) await pause(0);
  }
  const { entries: found, hardState } = await driver.crash();
  found.forEach(({ index }, i) => check(index === i + 1, 'entries are contiguous', index));
  check(
    hardState.term <= found.length && hardState.term >= found.length - 1,
    'hard states and entries are one stream',
    { term: hardState.term, entries: found.length },
  );
}

async function closesInTheMiddle(driver: LogDriver): Promise<void> {
  const given = Array.from({ length: 30 }, (_, i) => driver.append({ entries: [small(i + 1, 1)] }));
  await driver.log.close();
  await Promise.all(given);
  assertEqual(driver.done.length, 30, 'the number of answers');
  assertEqual((await driver.reopen()).entries.length, 30, 'the number of entries');
}

async function failsForGood(driver: LogDriver): Promise<void> {
  driver.needsBreakDisk();
  await driver.append({ entries: entries(1, 3, 1) });
  driver.breakDisk();
  const outcomes: string[] = [];
  for (let index = 4; index <= 6; index++) {
    outcomes.push((await rejects(driver.append({ entries: entries(index, 1, 1) }))) ? 'failed' : 'done');
  }
  assertEqual(outcomes, ['failed', 'failed', 'failed'], 'what became of batches after the disk broke');
}

/** Runs random operations with a restart after each, and compares the log with the model. */
async function followsItsContract(driver: LogDriver): Promise<void> {
  const random = new SeededRandom(11);
  const model = new LogModel();
  let term = 1;
  let released = 0;
  for (let step = 0; step < 30; step++) {
    const { index: last } = model.last;
    const what = random.nextInt(10);
    if (what === 0) {
      const snapshot = { index: last + 1 + random.nextInt(20), term, conf: { ...markConf, learners: [step] }, size: 1 };
      const batch = { snapshot, hardState: { term, vote: 0, commit: snapshot.index } };
      model.take(batch);
      await driver.append(batch);
    } else if (what <= 2 && model.entries.length > 1) {
      const at = model.entries[random.nextInt(model.entries.length)]!;
      driver.log.release(at);
      released = Math.max(released, at.index);
    } else {
      const overwrite = what <= 5 && last > Math.max(released, model.start.index);
      const from = overwrite ? last - random.nextInt(last - Math.max(released, model.start.index)) : last + 1;
      if (overwrite) term++;
      const batch = {
        entries: entries(from, 1 + random.nextInt(12), term),
        hardState: { term, vote: random.nextInt(3), commit: Math.max(released, model.start.index) },
      };
      model.take(batch);
      await driver.append(batch);
    }
    const loaded = driver.canCrash && step % 2 === 0 ? await driver.crash() : await driver.reopen();
    model.assertMatches(loaded, released);
  }
}

/** Tests of restarts, crashes, faults and edge cases. */
export const logRestarts: readonly (readonly [string, (driver: LogDriver) => Promise<void>])[] = [
  ['empty batches are answered in their turn', answersEmptyBatches],
  ['entries of 0 bytes and of 2 MB are kept', keepsLargeEntries],
  ['the first entry can be replaced', replacesTheFirst],
  ['what was replaced never comes back', forgetsWhatWasReplaced],
  ['replaces what the same sync has written', replacesWithinOneSync],
  ['the newest term and vote are kept, with or without a sync of their own', keepsTheNewestVote],
  ['term and vote outlive the release of what was written after them', keepsTheVoteOverReleases],
  ['the configuration of the mark outlives the release of what was written after it', keepsTheMarkOverReleases],
  ['the newest mark counts', takesTheNewestMark],
  ['a release behind the start changes nothing', ignoresOldReleases],
  ['everything can be released, and the log goes on', releasesEverything],
  ['what was loaded does not move', loadsForGood],
  ['a crash loses nothing that was done', losesNothingDone],
  ['a crash leaves one stream without holes', leavesNoHoles],
  ['a close in the middle finishes what was given', closesInTheMiddle],
  ['after an error everything fails', failsForGood],
  ['thirty steps of every kind, with a restart after each', followsItsContract],
];
