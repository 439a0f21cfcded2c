import type { Entry } from '../core/messages.js';
import { claim, entries, type LogDriver, markConf, text } from './log-driver.js';
import { needs } from './suite.js';
import { settles } from './transport-ends.js';

/** @throws Skipped for a log that reads nothing back */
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

/** Claims that the log reads as these entries, from each of some of them on, in pages of any size. */
async function claimReads(user: LogDriver, written: readonly Entry[], first = 0): Promise<void> {
  for (const maxBytes of [1, 200, 1 << 20]) {
    for (let at = first; at < written.length;) {
      const page = await read(user, written[at]!, maxBytes);
      const same = written.slice(at, at + page.length);
      claim(page.length > 0 && text(page) === text(same), `entries are ${text(same)}`, text(page));
      const bytes = page.reduce((sum, { data }) => sum + data.length, 0);
      claim(page.length === 1 || bytes <= maxBytes, `a page has at most ${maxBytes} bytes`, bytes);
      at += page.length;
    }
  }
}

/** What a log does that reads entries back while it is being written. */
export const logReads: readonly (readonly [string, (user: LogDriver) => Promise<void>])[] = [
  [
    'durable entries are read back, in this life and in the next',
    async (user) => {
      const written = [...entries(1, 150, 1), ...entries(151, 50, 4)];
      for (let at = 0; at < written.length; at += 7) await user.append({ entries: written.slice(at, at + 7) });
      await claimReads(user, written);
      await user.reopen();
      await claimReads(user, written);
      const more = entries(201, 20, 4);
      await user.append({ entries: more });
      await claimReads(user, [...written, ...more]);
    },
  ],
  [
    'an entry that was replaced is read in its last form',
    async (user) => {
      await user.append({ entries: entries(1, 60, 1) });
      await user.append({ entries: entries(31, 40, 2) });
      await user.append({ entries: entries(21, 30, 3) });
      const written = [...entries(1, 20, 1), ...entries(21, 30, 3)];
      for (let life = 0; life < 2; life++) {
        for (const from of written) {
          const [found] = await read(user, from, 100);
          claim(text(found === undefined ? [] : [found]) === text([from]), `the entry is ${text([from])}`, found);
        }
        await user.reopen();
      }
    },
  ],
  [
    'behind a snapshot that ends inside the log, what was written after it is read',
    async (user) => {
      await user.append({ entries: entries(1, 60, 1) });
      const snapshot = { index: 30, term: 2, conf: markConf, size: 1 };
      await user.append({ snapshot, hardState: { term: 2, vote: 0, commit: 30 } });
      const written = entries(31, 10, 2);
      await user.append({ entries: written });
      await claimReads(user, written);
      await user.reopen();
      await claimReads(user, written);
    },
  ],
  [
    'what was released is missing, and what is behind it is read',
    async (user) => {
      const written = entries(1, 200, 2);
      for (const entry of written) await user.append({ entries: [entry] });
      await user.append({ hardState: { term: 2, vote: 0, commit: 200 } });
      user.log.release({ index: 150, term: 2 });
      const more = entries(201, 1, 2);
      await user.append({ entries: more });
      await claimReads(user, [...written, ...more], 150);
      const page = await read(user, written[0]!, 1);
      claim(text(page) === '' || text(page) === text(written.slice(0, 1)), 'a released entry is itself or none', page);
    },
  ],
];
