// The data of the flip generator, and the readers that know what it must be.

/** @typedef {import('coterie').Kv} Kv */
/** @typedef {'right' | 'refused' | 'silent'} Verdict */

const numbers = Array.from({ length: 2000 }, (_, number) => number);
/** @param {number} number */
const keyOf = (number) => `orders/${String(number).padStart(5, '0')}`;
/** @param {number} number */
const valueOf = (number) => [undefined, ...['paid', 'sent', 'open', 'open'].map((is) => `${is} ${number}`)][number % 5];

export const padding = 'p'.repeat(1_000_000);

/**
 * Writes enough for a checkpoint, and leaves no history of it.
 * @param {Kv} kv
 */
export async function churn(kv) {
  await kv.put('padding/', padding.slice(0, 300_000));
  await kv.compact((await kv.put('padding/', '')).revision);
}

/**
 * Each step runs between an open and a close, and becomes a table. So a deleted or replaced order has an older version
 * in another table.
 *
 * @type {((kv: Kv) => Promise<unknown>)[]}
 */
export const steps = [
  (kv) => Promise.all(numbers.map((number) => kv.put(keyOf(number), `open ${number}`))),
  async (kv) => {
    const write = (/** @type {number} */ rest, /** @type {string} */ state) =>
      Promise.all(numbers.filter((n) => n % 5 === rest).map((n) => kv.put(keyOf(n), `${state} ${n}`)));
    await Promise.all(numbers.filter((n) => n % 5 === 0).map((n) => kv.delete(keyOf(n))));
    await write(1, 'paid');
    // These also have an older version in the same table, because a checkpoint comes between the two.
    await write(2, 'packed');
    await kv.put('padding/', padding.slice(0, 300_000));
    await new Promise((resolve) => setTimeout(resolve, 300));
    await write(2, 'sent');
  },
];

/** @param {Kv} kv */
export const replaceOrders = (kv) => Promise.all(numbers.map((number) => kv.put(keyOf(number), 'replaced')));

/**
 * @param {Promise<boolean>} isRight
 * @returns {Promise<Verdict>}
 */
export const judge = (isRight) => isRight.then((right) => (right ? 'right' : 'silent'), refused);

/**
 * @param {any} error
 * @returns {'refused'}
 */
export function refused(error) {
  // A view ends with ERR_OVERLOADED when its spill fails.
  if ([error.code, error.cause?.code].includes('ERR_CORRUPT') || error.code === 'ERR_CLOSED') return 'refused';
  if (error.code === 'ERR_STORAGE') return 'refused';
  throw error;
}

/**
 * @param {readonly { key: string, value: unknown }[]} entries in ascending order
 * @param {number} from
 * @param {number} to
 */
export function areOrders(entries, from = 0, to = numbers.length) {
  const live = numbers.slice(from, to).filter((number) => valueOf(number) !== undefined);
  const expected = live.map((number) => `${keyOf(number)}=${valueOf(number)}`);
  return entries.map(({ key, value }) => `${key}=${String(value)}`).join() === expected.join();
}

/**
 * @param {Kv} kv
 * @param {number} from
 * @param {number} to
 * @param {boolean} reverse
 */
async function isRangeRight(kv, from, to, reverse) {
  const { entries } = await kv.range({ gte: keyOf(from), lt: keyOf(to) }, { reverse, limit: numbers.length });
  return areOrders(reverse ? entries.toReversed() : entries, from, to);
}

/**
 * One reader runs after a flip, because the first refusal would hide a wrong answer to another.
 *
 * @type {Record<string, (kv: Kv) => Promise<Verdict>[]>}
 */
export const readers = {
  gets: (kv) => numbers.map((n) => judge(kv.get(keyOf(n)).then((entry) => entry?.value === valueOf(n)))),
  'gets of replaced keys': (kv) =>
    numbers.filter((n) => n % 5 === 2).map((n) => judge(kv.get(keyOf(n)).then((entry) => entry?.value === valueOf(n)))),
  'one range': (kv) => [judge(isRangeRight(kv, 0, numbers.length, false))],
  'short ranges': (kv) =>
    numbers.filter((n) => n % 50 === 0).map((n) => judge(isRangeRight(kv, n, n + 50, n % 100 === 0))),
};
