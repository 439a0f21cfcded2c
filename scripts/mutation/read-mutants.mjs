import { practising, reading } from './shared-parts.mjs';

const few = { paceMs: 500, clients: 1, simulatedMs: 4000 };
/** With five voters, every forwarded read takes a round. */
const fiveReading = practising(['reads'], { ...few, members: 5 });

/** @type {readonly import('./mutants.mjs').Mutant[]} */
export const readMutants = [
  {
    name: 'read-position-reused',
    place: ['raft/core/read-index', 'beginReadRound'],
    broken: (beginReadRound) => (s) => {
      s.reads.position = 0;
      return beginReadRound(s);
    },
    why: 'an answer to an earlier round of heartbeats confirms a later read (etcd issue 20418)',
    seed: 1,
    world: practising(['deposed', 'parting'], reading),
  },
  {
    name: 'lease-too-long',
    place: ['raft/node/leader-lease', 'LeaderLease'],
    broken: (LeaderLease) =>
      function (core, clock, promisedMs, options) {
        return new LeaderLease(core, clock, 2 * promisedMs, options);
      },
    why: 'a leader answers by promises for longer than they last (thesis §6.4.1)',
    seed: 663407329,
    world: practising(['standstill'], { ...reading, options: { leaseReads: true } }),
  },
  {
    name: 'non-voter-confirms-read',
    place: ['raft/core/members', 'Members.areQuorum'],
    broken: (areQuorum) =>
      function (leader, sender) {
        const voter = this.conf.voters.find((/** @type {number} */ id) => id !== leader);
        return areQuorum.call(this, leader, this.isVoter(sender) ? sender : voter);
      },
    why: 'the request of a learner counts like that of a voter, although the voters can elect without it',
    seed: 1,
    world: practising(['changes'], reading),
  },
  {
    name: 'two-of-five-confirm-read',
    place: ['raft/core/members', 'Members.areQuorum'],
    broken: () =>
      function (leader, sender) {
        return this.isVoter(leader) && this.isVoter(sender);
      },
    why: 'the request of a voter is answered without a round, whatever the number of voters',
    seed: 1,
    world: fiveReading,
  },
  {
    name: 'read-before-commit-in-term',
    place: ['raft/core/read-index', 'onReadIndex'],
    broken:
      (onReadIndex) =>
      (s, ...request) => {
        const { termStart } = s;
        s.termStart = 0;
        onReadIndex(s, ...request);
        s.termStart = termStart;
      },
    why: 'a new leader answers a voter with a commit index that may lag behind that of the last one (etcd issue 7331)',
    seed: 1,
    world: practising(['handover'], { ...reading, simulatedMs: 5000 }),
  },
  {
    name: 'request-confirms-other-reads',
    place: ['raft/core/step', 'step'],
    broken: (step) => (s, message) => {
      if (message.type === 'readIndex') step(s, { ...message, type: 'heartbeatResponse', context: s.reads.position });
      step(s, message);
    },
    why: 'a request counts as a response to the rounds in flight, although it may be older than their reads',
    seed: 1,
    world: fiveReading,
  },
  {
    name: 'earlier-round-confirms-later',
    place: ['raft/core/read-index', 'maybeFinishReadRound'],
    broken: (maybeFinishReadRound) => (s) => {
      for (const round of s.reads.rounds) round.position = s.reads.rounds[0].position;
      maybeFinishReadRound(s);
    },
    why: 'the responses to the oldest round in flight confirm all of them',
    seed: 1,
    world: fiveReading,
  },
];
