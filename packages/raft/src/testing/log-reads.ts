import type { Entry } from '../core/messages.js';
import { check, entries, type LogDriver, markConf, text } from './log-driver.js';
import { needs } from './suite.js';
import { settles } from './transport-ends.js';

/** @throws Skipped for a log without `read` */
async function read({ log }: LogDriver, from: Entry, maxBytes: number): Promise<readonly Entry[]> {
  needs(log.read !== undefined, 'the log has no read');
  let returned = false;
  const { index, term } = from;
  const answered = new Promise<readonly Entry[]>((resolve, reject) => {
    log.read!({ index, term }, maxBytes, (error, found) => {
      if (!returned) reject(new Error('log storage: done is not called from inside read'));
      else if (error !== undefined) reject(error);
      else resolve(found);
    });
  });
  returned = true;
  return settles(`a read from ${index} on is answered`, answered);
}

/** Asserts that the log returns these entries, from `first` on, for several page sizes. */
async function assertReads(driver: LogDriver, written: readonly Entry[], first = 0): Promise<void> {
  for (const maxBytes of [1, 200, 1 << 20]) {
    for (let at = first; at < written.length;) {
      const page = await read(driver, written[at]!, maxBytes);
      const same = written.slice(at, at + page.length);
      check(page.length > 0 && text(page) === text(same), `entries are ${text(same)}`, text(page));
      const bytes = page.reduce((sum, { data }) => sum + data.length, 0);
      check(page.length === 1 || bytes <= maxBytes, `a page has at most ${maxBytes} bytes`, bytes);
      at += page.length;
    }
  }
}

/** Tests of reading entries back while the log is being written. */
export const logReads: readonly (readonly [string, (driver: LogDriver) => Promise<void>])[] = [
  [
    'durable entries are read back, in this life and in the next',
    async (driver) => {
      const written = [...entries(1, 150, 1), ...entries(151, 50, 4)];
      for (let at = 0; at < written.length; at += 7) await driver.append({ entries: written.slice(at, at + 7) });
      await assertReads(driver, written);
      await driver.reopen();
      await assertReads(driver, written);
      const more = entries(201, 20, 4);
      await driver.append({ entries: more });
      await assertReads(driver, [...written, ...more]);
    },
  ],
  [
    'an entry that was replaced is read in its last form',
    async (driver) => {
      await driver.append({ entries: entries(1, 60, 1) });
      await driver.append({ entries: entries(31, 40, 2) });
      await driver.append({ entries: entries(21, 30, 3) });
      const written = [...entries(1, 20, 1), ...entries(21, 30, 3)];
      for (let life = 0; life < 2; life++) {
        for (const from of written) {
          const [found] = await read(driver, from, 100);
          check(text(found === undefined ? [] : [found]) === text([from]), `the entry is ${text([from])}`, found);
        }
        await driver.reopen();
      }
    },
  ],
  [
    'behind a snapshot that ends inside the log, what was written after it is read',
    async (driver) => {
      await driver.append({ entries: entries(1, 60, 1) });
      const snapshot = { index: 30, term: 2, conf: markConf, size: 1 };
      await driver.append({ snapshot, hardState: { term: 2, vote: 0, commit: 30 } });
      const written = entries(31, 10, 2);
      await driver.append({ entries: written });
      await assertReads(driver, written);
      await driver.reopen();
      await assertReads(driver, written);
    },
  ],
  [
    'what was released is missing, and what is behind it is read',
    async (driver) => {
      const written = entries(1, 200, 2);
      for (const entry of written) await driver.append({ entries: [entry] });
      await driver.append({ hardState: { term: 2, vote: 0, commit: 200 } });
      driver.log.release({ index: 150, term: 2 });
      const more = entries(201, 1, 2);
      await driver.append({ entries: more });
      await assertReads(driver, [...written, ...more], 150);
      const page = await read(driver, written[0]!, 1);
      check(text(page) === '' || text(page) === text(written.slice(0, 1)), 'a released entry is itself or none', page);
    },
  ],
];
