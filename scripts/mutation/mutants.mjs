import { channelMutants } from './channel-mutants.mjs';
import { configMutants } from './config-mutants.mjs';
import { flowMutants } from './flow-mutants.mjs';
import { membershipMutants } from './membership-mutants.mjs';
import { operationsMutants } from './operations-mutants.mjs';
import { outageMutants } from './outage-mutants.mjs';
import { queueMutants } from './queue-mutants.mjs';
import { readMutants } from './read-mutants.mjs';
import { calm, idle, practising, reading, shortElections } from './shared-parts.mjs';

/** @typedef {import('./shared-parts.mjs').World} World */

/**
 * A deliberate bug for the simulator to find. It breaks an export of one built module for all modules that import it.
 *
 * @typedef {object} Mutant
 * @property {string} name
 * @property {readonly [module: string, path: string]} place a module, from its package on, and an exported function,
 *   a class, or `Class.method`; a getter counts as a method
 * @property {(original: any) => (this: any, ...args: any[]) => any} broken what takes its place
 * @property {Pick<Mutant, 'place' | 'broken'>} [also] a second guard of the same rule, in another module
 * @property {string} why what goes wrong, and who has made this mistake
 * @property {number} seed one that finds it
 * @property {World} world in which it is likely to matter
 */

const kib = 1024;
const lagging = practising(['lag'], {
  checkpointBytes: 4 * kib,
  options: { trailingEntries: 0, heldLogBytes: 4 * kib },
});

/**
 * Clocks that agree, as holders need them, and many who want the same.
 *
 * @param {NonNullable<World['recipesUsed']>} recipesUsed
 * @returns {World}
 */
const contended = (recipesUsed) => ({
  ...idle,
  simulatedMs: 8000,
  recipeClients: 8,
  recipesUsed,
  options: { ...shortElections, leaseReads: true },
});

/** What the answer promises need not be on the disk. @type {Mutant['broken']} */
const answersAtOnce = (handle) => (s, message) => {
  handle(s, message);
  s.outbox.send.push(...s.outbox.after.splice(0));
};

/** @type {readonly Mutant[]} */
const durability = [
  {
    name: 'acknowledged-before-synced',
    place: ['raft/core/follower', 'onAppend'],
    broken: answersAtOnce,
    why: 'a follower acknowledges entries that are still on their way to its disk',
    seed: 1,
    world: practising(['handover']),
  },
  {
    name: 'vote-before-synced',
    place: ['raft/core/election', 'onVoteRequest'],
    broken: answersAtOnce,
    why: 'a vote leaves before it is on the disk: after a crash its member may give another one in that term',
    seed: 1,
    world: practising(['handover']),
  },
  {
    name: 'tail-outlives-snapshot',
    place: ['wal/log/entry-places', 'EntryPlaces.clear'],
    broken: () => () => undefined,
    why: 'a start finds the entries again that a snapshot has replaced, where they reach beyond it',
    seed: 1,
    world: { ...lagging, drills: ['overtaken'], paceMs: 500 },
  },
  {
    name: 'older-write-vouches',
    place: ['raft/core/durability', 'Durability.truncated'],
    broken: () =>
      function (first) {
        this.index = Math.min(this.index, first - 1);
      },
    why: 'a write on its way vouches for entries that a later one overwrites (the ABA case in the rawnode.go of etcd)',
    seed: 4,
    world: practising(['deposed', 'stall', 'handover'], { members: 5, paceMs: 10 }),
  },
  {
    name: 'disk-stall-unnoticed',
    place: ['raft/node/log-writer', 'LogWriter.stalled'],
    broken: () => () => false,
    why: 'a leader whose disk hangs holds the cluster with its heartbeats (etcd issue 13527)',
    seed: 1,
    world: practising(['stall']),
  },
  {
    name: 'old-disk-under-its-old-id',
    place: ['peer/network/ack-tracker', 'isRolledBack'],
    broken: () => () => false,
    why: 'a member whose disk lacks what it acknowledged stays who it was (Raft §5.1)',
    seed: 689529248,
    world: practising(['setBack']),
  },
];

/** @type {readonly Mutant[]} */
const consensus = [
  {
    name: 'half-is-a-majority',
    place: ['raft/core/electorate', 'Electorate.agrees'],
    broken: () =>
      function (test) {
        return this.sets.every((/** @type {unknown[]} */ voters) => 2 * voters.filter(test).length >= voters.length);
      },
    why: 'with an even number of voters, half of them elect and confirm (hashicorp/raft commit 163a55f)',
    seed: 1,
    world: practising(['deposed', 'handover'], { members: 4 }),
  },
  {
    name: 'old-term-committed-by-counting',
    place: ['raft/core/feedback', 'onResponse'],
    broken: (onResponse) => (s, member, message) => {
      onResponse(s, member, message);
      if (message.type !== 'appendResponse') return;
      const held = Math.min(s.members.quorumIndex(), s.log.lastIndex);
      if (held > s.log.commit) s.log.raiseCommit(held);
    },
    why: 'an entry of an earlier term is committed by counting its copies (Raft §5.4.2, figure 8)',
    seed: 46531378,
    world: practising(['deposed'], { core: { maxAppendBytes: 1 } }),
  },
  {
    name: 'outgoing-half-not-asked',
    place: ['raft/core/members', 'Members.quorumIndex'],
    broken: (quorumIndex) =>
      function () {
        const { constructor: Electorate, sets } = this.electorate;
        return quorumIndex.call({ electorate: new Electorate(sets.slice(0, 1)) });
      },
    why: 'a joint configuration commits with its new half alone (thesis §4.3)',
    seed: 1,
    world: practising(['changes'], { members: 5 }),
  },
  {
    name: 'snapshot-acknowledged-at-once',
    place: ['raft/core/snapshots', 'restoreSnapshot'],
    broken: (restoreSnapshot) => (s, meta, from) => {
      const restored = restoreSnapshot(s, meta, from);
      if (restored) s.outbox.send.push(s.outbox.after.pop());
      return restored;
    },
    why: 'a member says that it has a snapshot before the mark of it is durable (async-raft; tikv issue 1287)',
    seed: 1,
    world: lagging,
  },
];

/** @type {readonly Mutant[]} */
const state = [
  {
    name: 'duplicate-applied',
    place: ['mvcc/apply/session/session-table', 'SessionTable.place'],
    broken: (place) =>
      function (...args) {
        const found = place.apply(this, args);
        return found === 'duplicate' ? 'next' : found;
      },
    why: 'a command that is sent again is applied again (thesis §6.3)',
    seed: 2,
    world: practising(['deposed', 'handover', 'parting'], { paceMs: 10 }),
  },
  {
    name: 'deadline-lost-with-the-store',
    place: ['mvcc/apply/lease/lease-codec', 'encodeLease'],
    broken: (encodeLease) => (lease, recordsJobs) =>
      encodeLease(lease.own ? lease : { ...lease, deadlineMs: lease.heapMs }, recordsJobs),
    why: 'a checkpoint keeps the deadline of the granting: renewals are gone after a restart (etcd issue 9888)',
    seed: 1,
    world: practising(['deposed', 'handover', 'standstill'], {
      simulatedMs: 15_000,
      paceMs: 40,
      clients: 2,
      leaseClients: 4,
      checkpointBytes: 4 * kib,
      families: ['crashes'],
      drillEveryMs: 300,
      options: { leaseReads: true },
    }),
  },
  {
    name: 'quiet-hours-forgotten',
    place: ['raft/node/log-time', 'LogTime.lead'],
    broken: (lead) =>
      function (term, stampMs) {
        this.acceptLeaderTime();
        lead.call(this, term, stampMs);
      },
    why: 'a new leader goes on from the last stamp: keys outlive their time by the hours in which nobody wrote',
    seed: 661562704,
    world: { ...calm, simulatedMs: 2000, clients: 2 },
  },
  {
    name: 'watch-not-rebound',
    place: ['mvcc/apply/watch/watch-hub', 'WatchHub.rebind'],
    broken: () => () => undefined,
    why: 'a watch goes on over an installed snapshot as if nothing had been skipped',
    seed: 1,
    world: lagging,
  },
  {
    name: 'checkpoint-ahead-of-log',
    place: ['store/checkpoint/write-checkpoint', 'writeCheckpoint'],
    broken: (writeCheckpoint) => (job) => writeCheckpoint({ ...job, logDurable: () => Promise.resolve() }),
    why: 'a checkpoint does not wait until the own log holds what is in it',
    seed: 1,
    world: practising(['stall', 'backlog', 'handover'], { checkpointBytes: 4 * kib }),
  },
  {
    name: 'before-images-not-kept',
    place: ['store/images/disk-images', 'DiskImages.preserve'],
    broken: () => () => Promise.resolve(),
    why: 'a checkpoint overwrites the keys of an open iteration, which then shows later values',
    seed: 1,
    world: practising([], { checkpointBytes: 4 * kib }),
  },
  {
    name: 'batch-beside-stale-snapshot',
    place: ['store/ordered/snapshot-fence', 'SnapshotFence.read'],
    broken: () => () => () => undefined,
    why: 'batches do not wait for old reads, so LevelDB may part two versions of a key (google/leveldb #320)',
    seed: 1,
    world: practising(['unevenStore'], {
      ...reading,
      simulatedMs: 3000,
      checkpointBytes: 4 * kib,
      checkpointBatchBytes: 256,
    }),
  },
  {
    name: 'damaged-block-passed-over',
    place: ['store/ordered/checked-cursor', 'CheckedCursor'],
    broken: (CheckedCursor) =>
      function (range, open, ...more) {
        const unchecked = (/** @type {unknown} */ rest) =>
          Object.assign(open(rest), { check: () => Promise.resolve() });
        return new CheckedCursor(range, unchecked, ...more);
      },
    why: 'a page of a range lacks the keys of a damaged block, and nobody says so (iterators of LevelDB)',
    seed: 2,
    // Nobody else looks for damage. A limited range must reach the block first, which takes many drills and few writes.
    world: practising(['block'], {
      simulatedMs: 150_000,
      paceMs: 1000,
      checkpointBytes: 4 * kib,
      integrity: { scrub: { periodMs: 0, bytesPerSecond: 1 }, hashEvery: 1e6 },
    }),
  },
];

/** @type {readonly Mutant[]} */
const recipes = [
  {
    name: 'held-by-timers',
    place: ['recipes/kernel/session', 'Session.held'],
    broken: () =>
      function () {
        return !this.lease.signal.aborted;
      },
    why: 'a lock is held until a timer says otherwise, which a blocked event loop fires late (bull issue 412)',
    seed: 12347,
    world: contended(['mutex', 'election']),
  },
  {
    name: 'fence-left-out',
    place: ['recipes/kernel/fenced-kv', 'fencedKv'],
    broken: () => (kv) => kv,
    why: 'the store does not see to it that only the holder of a lock writes',
    seed: 2,
    world: contended(['mutex', 'read-write lock']),
  },
  {
    name: 'deletion-unnoticed',
    place: ['recipes/kernel/session', 'Session.guard'],
    broken: () => () => undefined,
    why: 'a holder whose key was deleted is never notified',
    seed: 1,
    world: contended(['mutex', 'deletion']),
  },
  {
    name: 'drained-without-waiting',
    place: ['recipes/kernel/until', 'until'],
    broken: () => () => Promise.resolve(),
    why: 'an instance leaves before all who pick instances know of it: requests go to who has left',
    seed: 8,
    world: { ...contended(['registry']), members: 5, recipeClients: 15, drills: ['deposed'], drillEveryMs: 200 },
  },
];

/** Connections that break often. @type {World} */
const parted = { ...calm, simulatedMs: 20_000, paceMs: 30, clients: 6, remotes: 4, families: ['clients', 'crashes'] };

/** Clients that are confined to partitioned members. @type {World} */
const stranded = { ...parted, paceMs: 100, clients: 2, families: ['clients'], options: shortElections };

/**
 * A remote watch whose host is changed.
 *
 * @param {(host: any) => object} changes
 * @returns {Pick<Mutant, 'place' | 'broken'>}
 */
const watchWith = (changes) => ({
  place: ['client/resuming-streams', 'ResumingWatch'],
  broken: (ResumingWatch) =>
    function (host, ...rest) {
      return new ResumingWatch({ ...host, ...changes(host) }, ...rest);
    },
});

/** @type {readonly Mutant[]} */
const clients = [
  {
    name: 'session-left-with-the-member',
    place: ['session/proposer', 'Proposer.rebound'],
    broken: () =>
      function () {
        this.ended(this.session);
      },
    why: 'a client begins a new session at its next member: writes that were open are done in both (thesis §6.3)',
    seed: 744195251,
    world: parted,
  },
  {
    name: 'watch-resumed-late',
    place: ['client/resuming-streams', 'ResumingWatch.open'],
    broken: (open) =>
      function (engine) {
        const { resumed = false } = this;
        this.resumed = true;
        const watch = (/** @type {any} */ { fromRevision, ...request }) =>
          engine.watch({ ...request, ...(fromRevision === undefined ? {} : { fromRevision: fromRevision + 1 }) });
        return open.call(this, resumed ? { ...engine, watch } : engine);
      },
    why: 'a watch goes on at the next member one revision behind the place where it was cut',
    seed: 744195251,
    world: parted,
  },
  {
    name: 'watch-reopened-at-present',
    ...watchWith((host) => ({ now: () => ({ ...host.now(), revision: 0 }) })),
    why: "a watch whose first request was lost starts at the next member's revision, after its client's own write",
    seed: 2,
    world: stranded,
  },
  {
    name: 'watch-ends-without-leader',
    ...watchWith((host) => ({
      again: (/** @type {any} */ error, /** @type {unknown[]} */ ...rest) =>
        error.code === 'ERR_NO_LEADER' ? Promise.reject(error) : host.again(error, ...rest),
    })),
    also: {
      place: ['peer/calls/peer-engine', 'PeerEngine.fresh'],
      broken: (fresh) =>
        function (what, request, control, next) {
          if (what !== 'a watch') return fresh.call(this, what, request, control, next);
          return fresh.call(this, what, { consistency: 'linearizable' }, { signal: control.signal }, next);
        },
    },
    why: 'a watch that moves to another member waits for a leader until the request timeout, and then ends',
    seed: 8,
    world: { ...stranded, simulatedMs: 30_000 },
  },
  {
    name: 'watched-revision-forgotten',
    ...watchWith(() => ({ shown: () => undefined })),
    why: 'a serializable read on another member returns an older state than a watch of the same client has shown',
    seed: 8,
    world: stranded,
  },
];

export const mutants = [
  ...durability,
  ...consensus,
  ...readMutants,
  ...outageMutants,
  ...state,
  ...recipes,
  ...queueMutants,
  ...clients,
  ...configMutants,
  ...membershipMutants,
  ...operationsMutants,
  ...flowMutants,
  ...channelMutants,
];
