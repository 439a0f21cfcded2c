/**
 * Three members that are all killed, without the faults that a mutant does not name.
 *
 * @param {import('./shared-parts.mjs').World['outages']} outages
 * @returns {import('./shared-parts.mjs').World}
 */
const outagesWith = (outages) => ({
  members: 3,
  outages: {
    kinds: ['reboot'],
    clocks: 'correct',
    absences: false,
    changes: false,
    interruptions: false,
    oldBuilds: false,
    burstKeys: 0,
    ...outages,
  },
});

/** @type {readonly import('./mutants.mjs').Mutant[]} */
export const outageMutants = [
  {
    name: 'outage-not-counted',
    place: ['raft/node/outage-reports', 'OutageReports.agreedMs'],
    broken: () => () => -Infinity,
    why: 'log time pauses in an outage, so that a one-time token is valid again after it',
    seed: 1,
    world: outagesWith({}),
  },
  {
    name: 'outage-by-one-clock',
    place: ['raft/node/outage-reports', 'OutageReports.agreedMs'],
    broken: (agreedMs) =>
      function (leader) {
        return agreedMs.call(this, leader, { voters: [leader], votersOutgoing: [] });
      },
    why: 'a new leader counts an outage by its own clock, which may be ahead',
    seed: 779,
    world: outagesWith({ clocks: 'wrong minority' }),
  },
  {
    name: 'missed-pause-counted',
    place: ['raft/node/outage-recovery', 'OutageRecovery.reported'],
    broken: (reported) =>
      function (from, projection) {
        reported.call(this, from, projection && { ...projection, wallMs: Infinity });
      },
    why: 'a member that has missed an earlier pause of log time vouches for a leader whose clock is ahead',
    seed: 779,
    world: outagesWith({ clocks: 'wrong minority', absences: true, rounds: 12 }),
  },
  {
    name: 'outage-charged-to-leases',
    place: ['mvcc/maintenance/spare-leases', 'sparingCommands'],
    broken: () => () => [],
    why: 'all locks and registrations end at once when the quorum returns',
    seed: 1,
    world: outagesWith({}),
  },
  {
    name: 'read-during-recovery',
    place: ['raft/core/core', 'RaftCore.holdReads'],
    broken: () => () => undefined,
    why: 'a new leader answers reads before it has deleted what expired in the outage',
    seed: 1,
    world: outagesWith({}),
  },
  {
    name: 'recovery-left-unfinished',
    place: ['peer/replica/member-outages', 'MemberOutages.hasOverdue'],
    broken: (hasOverdue) =>
      function (logTimeMs) {
        return this.hasSpared === true && hasOverdue.call(this, logTimeMs);
      },
    also: {
      place: ['peer/replica/member-outages', 'MemberOutages.sparing'],
      broken: (sparing) =>
        function (index) {
          this.hasSpared = true;
          return sparing.call(this, index);
        },
    },
    why: 'only the leader that has counted an outage waits for its keys, although it may die first',
    seed: 1,
    world: outagesWith({ interruptions: true, rounds: 12 }),
  },
];
