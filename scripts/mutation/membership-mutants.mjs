/** @typedef {import('./mutants.mjs').Mutant} Mutant */
/** @typedef {import('./mutants.mjs').World} World */

const short = { simulatedMs: 10_000, paceMs: 500, families: [], options: { electionTimeoutMs: 500 } };
/** @type {World['membership']} */
const founded = { formation: 'static', founders: 3, autopilot: undefined, joinTimeoutMs: 2000, hostsMax: 5 };
/** @type {World['membership']} */
const joining = { actions: ['join'], actionEveryMs: 700, faults: [], faultEveryMs: 1000 };

/**
 * A short run of the membership world, with only the given actions and faults.
 *
 * @param {NonNullable<World['membership']>} membership
 * @param {World} [more]
 * @returns {World}
 */
const changing = (membership, more) => ({ ...short, ...more, membership: { ...founded, ...joining, ...membership } });

/** @param {any} member */
const presumedDead = (member) => ({ ...member, healthy: false, silentMs: Infinity });

/** @type {readonly Mutant[]} */
export const membershipMutants = [
  {
    name: 'join-bootstraps',
    place: ['peer/membership/identity-check', 'mayBootstrap'],
    broken: (mayBootstrap) => (identity) => mayBootstrap(identity, false),
    why: 'an empty directory bootstraps a second cluster although it has cluster.join (hashicorp/raft issue 122)',
    seed: 1,
    world: changing({ founders: 1, faults: ['wipe'] }),
  },
  {
    name: 'live-member-evicted',
    place: ['peer/membership/admission', 'admit'],
    broken: (admit) => (join, route, context) =>
      admit(join, route, { ...context, members: context.members.map(presumedDead) }),
    also: {
      place: ['peer/membership/next-edit', 'nextEdit'],
      broken:
        (nextEdit) =>
        (/** @type {any[]} */ members, ...rest) => {
          const hasRival = (/** @type {any} */ { id, name }) => members.some((m) => m.name === name && m.id > id);
          return nextEdit(
            members.map((member) => (hasRival(member) ? presumedDead(member) : member)),
            ...rest,
          );
        },
    },
    why: 'a joiner with the name of a live member takes its place',
    seed: 1,
    world: changing({ actions: ['duplicate'] }),
  },
  {
    name: 'bad-url-stored',
    place: ['peer/membership/member-url', 'whyBadUrl'],
    broken: () => () => undefined,
    why: 'an address that no member can dial is proposed without a check',
    seed: 1,
    world: changing({ actions: ['badUrl'] }),
  },
  {
    name: 'stale-promote-revives',
    place: ['peer/membership/change-plan', 'planChange'],
    broken: (planChange) => {
      const seen = new Map();
      return (change, /** @type {any[]} */ members, clientNames) => {
        for (const member of members) seen.set(member.name, member);
        const stale = change.kind === 'promote' && !members.some(({ name }) => name === change.name);
        const former = stale ? seen.get(change.name) : undefined;
        return former ? { edit: { write: [{ ...former, voter: true }] } } : planChange(change, members, clientNames);
      };
    },
    why: 'a promote uses the id that its name had earlier, and so adds a removed member again',
    seed: 2,
    world: changing({ founders: 5, actions: ['remove', 'promote', 'promote', 'promote'], actionEveryMs: 200 }),
  },
  {
    name: 'abandoned-join-kept',
    place: ['peer/membership/member-states', 'isJoinExpired'],
    broken: () => () => false,
    why: 'a machine that never finishes its join stays a member (k3s issue 2306)',
    seed: 3,
    world: changing({ actions: ['abandon'] }, { simulatedMs: 4000 }),
  },
  {
    name: 'removal-loses-quorum',
    place: ['peer/membership/quorum-check', 'whyNoQuorum'],
    broken: (whyNoQuorum) => (edit, /** @type {any[]} */ members) =>
      whyNoQuorum(
        edit,
        members.map((member) => ({ ...member, healthy: true })),
      ),
    why: 'a healthy voter is demoted or removed on request while others are down',
    seed: 12345,
    world: changing(
      { actions: ['demote', 'promote', 'promote'], faults: ['crash'], faultEveryMs: 2000 },
      { simulatedMs: 20_000 },
    ),
  },
  {
    name: 'autopilot-loses-quorum',
    place: ['peer/autopilot/quorum-guard', 'keepsQuorum'],
    broken: () => () => true,
    also: { place: ['peer/membership/quorum-check', 'whyNoQuorum'], broken: () => () => undefined },
    why: 'autopilot retires a voter that shuts down, although the remaining ones have no live majority',
    seed: 3,
    world: changing(
      {
        formation: 'dns',
        dnsViews: 'correct',
        autopilot: { voters: 3, minVoters: 1, deadAfterMs: 30_000 },
        actions: ['restart'],
        actionEveryMs: 2000,
        faults: ['crash'],
        faultEveryMs: 3000,
        hostsMax: 3,
      },
      { members: 3, simulatedMs: 30_000 },
    ),
  },
  {
    name: 'promise-overwritten',
    place: ['peer/discovery/bootstrap', 'Bootstrap.isReleased'],
    broken: (isReleased) =>
      function (promise, view) {
        const [now, promised] = [view.founders, promise.founders].map((founders) =>
          founders?.map((/** @type {any} */ { incarnation }) => incarnation).join(),
        );
        return (now !== undefined && now !== promised) || isReleased.call(this, promise, view);
      },
    why: 'a peer promises to a second set of founders although the first has not withdrawn, and two clusters form',
    seed: 4,
    world: changing({ formation: 'dns', dnsViews: 'split', hostsMax: 0 }, { simulatedMs: 15_000 }),
  },
];
