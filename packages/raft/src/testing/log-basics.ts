import { check, assertEntries, assertEqual, entries, type LogDriver, markConf, text } from './log-driver.js';
import { rejects } from './transport-ends.js';

/** Tests of a log's basic operations. */
export const logBasics: readonly (readonly [string, (driver: LogDriver) => Promise<void>])[] = [
  [
    'a new log is empty',
    async (driver) => {
      for (const loaded of [driver.loaded, await driver.reopen()]) {
        assertEqual(loaded.hardState, { term: 0, vote: 0, commit: 0 }, 'the hard state');
        assertEqual(loaded.start, { index: 0, term: 0 }, 'the start');
        assertEntries(loaded, []);
      }
    },
  ],
  [
    'what is done is there after a restart, in order',
    async (driver) => {
      const written = [...entries(1, 40, 1), ...entries(41, 20, 7)];
      const hardState = { term: 7, vote: 5, commit: 33 };
      await Promise.all(written.map((entry) => driver.append({ entries: [entry] })));
      await driver.append({ hardState });
      assertEqual(
        driver.done,
        Array.from({ length: 61 }, (_, i) => i + 1),
        'the order of answers',
      );
      const loaded = await driver.reopen();
      assertEntries(loaded, written);
      assertEqual(loaded.hardState, hardState, 'the hard state');
    },
  ],
  [
    'many appends share a sync, and a moved commit index needs none',
    async (driver) => {
      await Promise.all(entries(1, 200, 1).map((entry) => driver.append({ entries: [entry] })));
      check(
        driver.log.syncCount > 0 && driver.log.syncCount < 200,
        'there are fewer syncs than appends',
        driver.log.syncCount,
      );
      const { syncCount } = driver.log;
      const hardState = { term: 0, vote: 0, commit: 200 };
      await driver.append({ hardState, mustSync: false });
      assertEqual(driver.log.syncCount, syncCount, 'the number of syncs');
      assertEqual((await driver.reopen()).hardState, hardState, 'the hard state');
    },
  ],
  [
    'a later entry replaces its index and everything behind it',
    async (driver) => {
      await driver.append({ entries: entries(1, 10, 1) });
      await driver.append({ entries: entries(6, 2, 2) });
      assertEntries(await driver.reopen(), [...entries(1, 5, 1), ...entries(6, 2, 2)]);
      await driver.append({ entries: entries(8, 2, 3) });
      assertEntries(await driver.reopen(), [...entries(1, 5, 1), ...entries(6, 2, 2), ...entries(8, 2, 3)]);
    },
  ],
  [
    'a snapshot mark is the new start, before the entries of its batch',
    async (driver) => {
      await driver.append({ entries: entries(1, 10, 1) });
      const snapshot = { index: 50, term: 3, conf: markConf, size: 1000 };
      await driver.append({ snapshot, entries: entries(51, 2, 3), hardState: { term: 3, vote: 0, commit: 50 } });
      await driver.append({ entries: entries(53, 1, 3) });
      const loaded = await driver.reopen();
      assertEqual(loaded.start, { index: 50, term: 3 }, 'the start');
      assertEqual(loaded.conf, markConf, 'the configuration');
      assertEqual(loaded.hardState.commit, 50, 'the commit index');
      assertEntries(
        loaded,
        entries(51, 3, 3).map((entry, i) => (i === 2 ? { ...entry, kind: 'normal' } : entry)),
      );
    },
  ],
  [
    'release keeps everything behind it, and the log may start later',
    async (driver) => {
      const written = entries(1, 60, 2);
      for (const entry of written) await driver.append({ entries: [entry] });
      await driver.append({ hardState: { term: 2, vote: 0, commit: 60 } });
      for (const index of [40, 40, 7]) driver.log.release({ index, term: 2 });
      for (let life = 0; life < 2; life++) {
        const { start, entries: found } = await driver.reopen();
        check(
          start.index <= 40 && (start.index === 0 || start.term === 2),
          'the start is not behind the release',
          start,
        );
        check(text(found) === text(written.slice(start.index)), 'entries are contiguous from the start', text(found));
      }
      await driver.append({ entries: entries(61, 1, 2) });
      assertEqual((await driver.reopen()).entries.at(-1)?.index, 61, 'the last index');
    },
  ],
  [
    'close writes what was given and can be repeated; what comes later fails',
    async (driver) => {
      const given = driver.append({ entries: entries(1, 5, 1) });
      await driver.log.close();
      await given;
      await driver.log.close();
      check(await rejects(driver.append({ entries: entries(6, 1, 1) })), 'a closed log refuses');
      assertEntries(await driver.reopen(), entries(1, 5, 1));
    },
  ],
];
