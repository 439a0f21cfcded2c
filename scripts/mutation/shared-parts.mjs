/** @typedef {import('../../packages/simulator/build/index.js').SimOptions} World */

export const shortElections = { electionTimeoutMs: 300, heartbeatMs: 30 };

/** Three members without faults. @type {World} */
export const calm = { members: 3, lateMembers: 0, heldMs: 0, remotes: 0, families: [] };

/** Leaves the time to a recipe's own clients. @type {World} */
export const idle = { ...calm, paceMs: 500, clients: 1, options: shortElections };

/** A copy of a context whose store has one method replaced. @type {(...args: any[]) => any} */
export const withKvMethod = (context, name, method) => {
  const get = (/** @type {any} */ kv, /** @type {string | symbol} */ key) => {
    if (key === name) return method;
    return typeof kv[key] === 'function' ? kv[key].bind(kv) : kv[key];
  };
  return { ...context, kv: new Proxy(context.kv, { get }) };
};

export const reading = { paceMs: 10, clients: 6 };

const drilling = { ...calm, simulatedMs: 8000, paceMs: 30, clients: 4, drillEveryMs: 200 };

/**
 * Short elections, and no faults but drills (packages/simulator/src/faults/drills.ts).
 *
 * @param {NonNullable<World['drills']>} drills
 * @param {World} [more]
 * @returns {World}
 */
export const practising = (drills, { options, ...more } = {}) => ({
  ...drilling,
  drills,
  ...more,
  options: { ...shortElections, leaseReads: false, ...options },
});
