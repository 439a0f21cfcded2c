import { isDeepStrictEqual } from 'node:util';
import { CoterieError } from '@coterie/errors';
import type { Store, StoreView } from '@coterie/store';
import { show, showRecord, type NaiveModel } from '../../../store/test/naive-model.js';
import type { Life } from './hardware.js';

/** No fault excuses this, even if the member has stopped. */
export class WrongRead extends Error {}

interface Subject {
  readonly store: Store;
  readonly life: Life;
  readonly failures: readonly Error[];
  readonly revision: number;
  readonly compactRevision: number;
}

const everything = { start: '' };
const pageBytes = 600;

/**
 * Compares reads of the past with the model. A read that fails is repeated. A fault strikes only once, so the second
 * attempt must succeed, unless the store has failed.
 */
export async function readPast(subject: Subject, model: NaiveModel, onFailedRead: () => void): Promise<void> {
  const { store, life, failures, revision, compactRevision } = subject;
  const check = async (what: string, read: () => Promise<unknown>, expected: unknown): Promise<void> => {
    const attempt = (): Promise<unknown> => life.until(read());
    const found = await attempt().catch((error: unknown) => {
      if (life.dead) throw error;
      if (!isDiskError(error)) throw new WrongRead(`${what} threw ${String(error)}`, { cause: error });
      onFailedRead();
      return attempt().catch((cause: unknown) => {
        throw life.dead || (failures.length > 0 && isDiskError(cause))
          ? cause
          : new WrongRead(`${what} failed again: ${String(cause)}`, { cause });
      });
    });
    if (!isDeepStrictEqual(found, expected))
      throw new WrongRead(`${what} is ${JSON.stringify(found)}, not ${JSON.stringify(expected)}`);
  };

  const oldest = Math.max(1, compactRevision);
  for (const at of [(oldest + revision) >> 1, oldest]) {
    const inView = (read: (view: StoreView) => Promise<unknown>) => async () => {
      const view = await store.viewAt(at);
      return read(view).finally(() => view.close());
    };
    const get = inView(async (view) => showRecord(await view.get('key-4')));
    await check(`a get at ${at}`, get, showRecord(model.at(at).get('key-4')));
    await check(`a scan at ${at}`, inView(scan), show(model.range(at, everything)));
  }
  for (const key of ['key-7', 'count-1']) {
    const changes = model.log
      .flatMap((change) => change.events.map((event) => ({ ...event, at: change.revision })))
      .filter((event) => event.key === key && event.at <= revision);
    const base = changes.findLast(({ at }) => at <= compactRevision);
    const retained = changes.filter((each) => each.at > compactRevision || (each === base && each.after));
    const expected = retained.reverse().map(({ at, after }) => `${at} ${showRecord(after)}`);
    await check(`the history of ${key}`, () => versions(store, key, revision), expected);
  }
}

function isDiskError(error: unknown): boolean {
  return error instanceof CoterieError && ['ERR_CORRUPT', 'ERR_STORAGE', 'ERR_NO_SPACE'].includes(error.code);
}

async function scan(view: StoreView): Promise<string[]> {
  const found: string[] = [];
  for await (const page of view.scan({ range: everything, reverse: false, pageBytes })) found.push(...show(page));
  return found;
}

async function versions(store: Store, key: string, through: number): Promise<string[]> {
  const page = await store.versions!(key, through, { pageBytes });
  const found = page.versions.map(({ revision, record }) => `${revision} ${showRecord(record)}`);
  return page.next === undefined ? found : [...found, ...(await versions(store, key, page.next))];
}
