/** @typedef {import('./mutants.mjs').Mutant} Mutant */
/** @typedef {import('./mutants.mjs').World} World */

const short = { simulatedMs: 1, paceMs: 1000, families: [], options: { electionTimeoutMs: 500 } };

/**
 * A run of the operations world with one runbook, and no faults unless they are given.
 *
 * @param {NonNullable<World['operations']>} operations
 * @param {World} [more]
 * @returns {World}
 */
const operating = (operations, more) => ({
  ...short,
  ...more,
  operations: { founders: 3, autopilot: false, firstLevel: 6, crashChance: 0, burst: false, ...operations },
});

const windowBytes = 8 << 20;
/** Where a command has its sequence number. A shorter command opens a session. */
const sequenceAt = 8;

/**
 * Gives a client's session a send window that counts every submission, until the last command in it is settled.
 *
 * @param {any} session
 * @param {any} proposer
 */
function countResends(session, proposer) {
  /** @type {{ last: number, bytes: number }[]} */
  let flight = [];
  const submit = session.submit.bind(session);
  session.submit = (/** @type {Uint8Array[]} */ commands, /** @type {unknown} */ traces) => {
    if (flight.reduce((sum, { bytes }) => sum + bytes, 0) >= windowBytes) return { ok: false, reason: 'overloaded' };
    const result = submit(commands, traces);
    const head = Buffer.from(commands.at(-1)?.subarray(sequenceAt, sequenceAt + 6) ?? []);
    const bytes = commands.reduce((sum, { length }) => sum + length, 0);
    if (result.ok && proposer.session !== 0) flight.push({ last: head.length < 6 ? 0 : head.readUIntBE(0, 6), bytes });
    return result;
  };
  for (const name of ['settled', 'rebound', 'ended']) {
    const original = proposer[name].bind(proposer);
    proposer[name] = (/** @type {number[]} */ ...args) => {
      flight = flight.filter(({ last }) => last > (args[1] ?? Infinity));
      return original(...args);
    };
  }
}

/** @type {readonly Mutant[]} */
export const operationsMutants = [
  {
    name: 'wiped-founder-ready-early',
    place: ['peer/membership/readiness', 'hasFinishedJoining'],
    broken: (hasFinishedJoining) => (id, /** @type {any[]} */ members, conf) =>
      members.some((member) => member.id === id && member.rev === undefined) || hasFinishedJoining(id, members, conf),
    why: 'a wiped founder is ready while its old id still votes, so the operator wipes the next (release 0.3.0)',
    seed: 1,
    world: operating({ runbooks: ['replaceDisks'] }),
  },
  {
    name: 'returning-member-ready-early',
    place: ['peer/membership/readiness', 'hasFinishedJoining'],
    broken: (hasFinishedJoining) => (id, /** @type {any[]} */ members, conf) =>
      hasFinishedJoining(
        id,
        members.map((member) => ({ ...member, returning: undefined })),
        conf,
      ),
    why: 'a member that returns after an interrupted leave() is ready before it votes again',
    seed: 1,
    world: operating({ runbooks: ['interruptLeave'] }),
  },
  {
    name: 'replacement-ready-as-spare',
    place: ['peer/autopilot/autopilot', 'Autopilot.defers'],
    broken: () => () => false,
    why: 'a new member is ready as a spare while the killed one still votes, so the operator kills the next',
    seed: 1,
    world: operating({ runbooks: ['replaceDead'], founders: 1, autopilot: true }),
  },
  {
    name: 'time-file-outlives-cluster',
    place: ['mvcc/data-dir/time-note', 'removeTimeNote'],
    broken: () => () => undefined,
    also: {
      place: ['mvcc/data-dir/data-dir', 'DataDir'],
      broken: (DataDir) =>
        /** @type {any} */ (
          class extends DataDir {
            noteTime(/** @type {unknown} */ note) {
              super.noteTime(note);
            }
            // Hidden from the invariant that guards a join, so that the world's own check has to find it.
            notedTime() {
              return super.identity()?.memberId === undefined ? undefined : super.notedTime();
            }
          }
        ),
    },
    why: 'a directory brings the log time of its old cluster into a restored one, where leases expire (release 0.3.0)',
    seed: 12345,
    world: operating({ runbooks: ['restoreDuringRejoin'], autopilot: true, ttlMs: 2000 }),
  },
  {
    name: 'resends-fill-window',
    place: ['client/remote-session', 'RemoteSession.follow'],
    broken: (follow) =>
      function (proposer) {
        countResends(this, proposer);
        return follow.call(this, proposer);
      },
    why: 'resends wait for a send window that their lost originals fill, so the client never writes again (release 0.3.0)',
    seed: 12347,
    world: operating({ runbooks: ['backup'], burst: true }),
  },
];
