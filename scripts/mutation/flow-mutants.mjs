const fast = { linkRate: 1_250_000, roundTripMs: 1, diskRate: 2_000_000, syncMs: 1 };
const thin = { ...fast, linkRate: 625, roundTripMs: 20 };
const far = { ...fast, roundTripMs: 100 };

/**
 * One process writes values of 50 kB at once.
 *
 * @param {import('./shared-parts.mjs').World['capacities']} choice
 * @returns {import('./shared-parts.mjs').World}
 */
const importing = (choice) => ({
  capacities: {
    kind: 'burst',
    clients: [fast],
    learners: 0,
    writers: [1],
    valueBytes: 50_000,
    values: 200,
    memoryBytes: 2 ** 29,
    join: false,
    backup: false,
    ...choice,
  },
});

/** @type {readonly import('./mutants.mjs').Mutant[]} */
export const flowMutants = [
  {
    name: 'pacer-admits-everything',
    place: ['session/window-pacer', 'WindowPacer.admits'],
    broken: () => () => true,
    why: "a session's renewal waits behind its whole import",
    seed: 1,
    world: importing({ members: [thin] }),
  },
  {
    name: 'pacer-never-widens',
    place: ['session/window-pacer', 'WindowPacer.settled'],
    broken: () => () => undefined,
    why: 'a distant client sends only the first window in each round trip',
    seed: 1,
    world: importing({ members: [far], clients: [far] }),
  },
  {
    name: 'lag-limit-never-delays',
    place: ['raft/node/lag-limit', 'LagLimit.delays'],
    broken: () => () => false,
    why: "the leader's log runs ahead of its own disk, and small writes wait behind it",
    seed: 1,
    world: importing({ members: [{ ...fast, diskRate: 5_000 }, fast, fast], values: 400 }),
  },
  {
    name: 'lag-limit-never-widens',
    place: ['raft/node/lag-limit', 'LagLimit.tick'],
    broken: (tick) =>
      function () {
        for (let n = 0; n < 100; n++) tick.call(this);
      },
    why: 'every entry seems late, so distant members get only the first window in each round trip',
    seed: 1,
    world: importing({ members: [far, far, far], writers: [0], values: 400 }),
  },
];
