import { backupCommand, backupsCommand, restoreCommand, verifyCommand } from './backup/commands.js';
import type { CommandSpec } from './command.js';
import { configCommand } from './config/commands.js';
import { queueCommand } from './queue/commands.js';
import { serveCommand } from './serve/command.js';

const channels = () => import('./channels.js');
const keys = () => import('./keys.js');
const leases = () => import('./leases.js');
const members = () => import('./members.js');
const offline = () => import('./offline.js');
const permission = 'A named client needs manage: true in its account.';
const ofStoppedPeer = { 'data-dir': 'data directory of a stopped peer' };

/** Every command. Parsing, validation, help and dispatch are all derived from this table and from `optionTable`. */
export const commandTable: Readonly<Record<string, CommandSpec>> = {
  get: {
    summary: 'print the value of a key',
    usage: ['get KEY [--revision N] [--consistency serializable]'],
    options: ['revision', 'consistency'],
    operands: [1, 1],
    description: `Prints the value unchanged, followed by a line break only on a terminal.
Exits with 1 if the key does not exist.`,
    examples: ['coterie get greeting'],
    load: async () => (await keys()).get,
  },
  put: {
    summary: 'set a key',
    usage: ['put KEY VALUE|- [--ttl TIME | --lease ID] [--if-revision N]'],
    options: ['ttl', 'lease', 'if-revision'],
    operands: [2, 2],
    description: `The value - reads standard input, unchanged. Write -- before a key or value that starts with a dash.
Exits with 1 if --if-revision does not match.`,
    examples: [
      'coterie put greeting hello',
      'coterie put logo - < logo.png',
      'coterie put seat/12 ann --if-revision 0',
      'coterie put offset -- -5',
    ],
    load: async () => (await keys()).put,
  },
  del: {
    summary: 'delete a key, a prefix or all keys',
    usage: ['del KEY [--if-revision N]', 'del --prefix P [--keep-recipes]', 'del --all [--keep-recipes]'],
    options: ['prefix', 'all', 'keep-recipes', 'if-revision'],
    operands: [0, 1],
    description: `Prints the number of deleted keys. Deleting nothing is not an error.
More than 10,000 keys or 64 MiB are deleted in slices, which is not atomic. If interrupted, run it again.
Recipes store their state under ~recipes/ and ~config. Deleting these keys prints a warning: lock holders and
leaders lose what they hold, and counters, jobs and configuration are lost. --keep-recipes skips them.`,
    examples: ['coterie del greeting', 'coterie del --prefix seat/', 'coterie del --all --keep-recipes'],
    load: async () => (await import('./delete.js')).del,
  },
  range: {
    summary: 'list keys and values in order',
    usage: ['range --prefix P [--limit N] [--keys] [--reverse] [--revision N]', 'range --all …'],
    options: ['prefix', 'all', 'limit', 'keys', 'reverse', 'revision', 'consistency'],
    operands: [0, 0],
    description: 'Prints key and value, separated by a tab. All entries are from one revision, however many there are.',
    examples: ['coterie range --prefix seat/', 'coterie range --all --keys | wc -l'],
    load: async () => (await keys()).range,
  },
  history: {
    summary: 'list the versions and deletions of a key',
    usage: ['history KEY [--limit N] [--revision N] [--consistency serializable]'],
    options: ['limit', 'revision', 'consistency'],
    optionHelp: { revision: 'start at revision N' },
    operands: [1, 1],
    description: `Prints the changes that are not compacted, newest first, in the columns of watch.
Exits with 1 if there are none.`,
    examples: ['coterie history greeting --limit 10'],
    load: async () => (await keys()).history,
  },
  watch: {
    summary: 'print changes as they happen',
    usage: ['watch KEY [--from N | --initial]', 'watch --prefix P …', 'watch --all …'],
    options: ['prefix', 'all', 'from', 'initial'],
    operands: [0, 1],
    description: `Prints revision, event (put, deleted, expired or revoked), key and, for a put, the value,
separated by tabs. Runs until SIGINT, then exits with 130.`,
    examples: ['coterie watch --prefix seat/ --initial'],
    load: async () => (await keys()).watch,
  },
  publish: {
    summary: 'send a message to a channel',
    usage: ['publish CHANNEL MESSAGE|-'],
    operands: [2, 2],
    description: `Sends the message to the current subscribers, at most once. It is not stored, and needs no quorum.
Exits with 0 when a member has accepted it, even if the channel has no subscriber.
The message - reads standard input, unchanged. Write -- before a channel or message that starts with a dash.`,
    examples: ['coterie publish rooms/42 hello', 'coterie publish images - < logo.png'],
    load: async () => (await channels()).publish,
  },
  subscribe: {
    summary: 'print the messages of channels',
    usage: ['subscribe CHANNEL…', 'subscribe --prefix P', 'subscribe --all'],
    options: ['prefix', 'all'],
    optionHelp: {
      prefix: 'select the channels that start with P',
      all: 'select all channels',
      json: 'print one JSON value per line; binary data goes in channelBase64 and valueBase64',
    },
    operands: [0, Infinity],
    description: `Prints channel and message, separated by a tab. Runs until SIGINT, then exits with 130.
Standard error gets a line when the subscription has started, and one that begins with gap: if messages may be missing.
To follow the changes of keys, use watch.`,
    examples: ['coterie subscribe rooms/42 rooms/43', 'coterie subscribe --prefix rooms/ --json'],
    load: async () => (await channels()).subscribe,
  },
  txn: {
    summary: 'run a transaction from a JSON document',
    usage: ['txn [FILE]'],
    operands: [0, 1],
    description: `Reads the document from FILE or standard input. It has up to three lists:
compare, success and failure. If every comparison is true, the success operations run.
Otherwise the failure operations run, and the exit code is 1.

A comparison has key, prefix or all; one of value, version, modRevision, createRevision and lease; and an optional
sign (default "=="). An operation has op and these fields:
  put      key, value, ttlMs, lease, prev
  get      key
  range    prefix or all, limit, reverse, keysOnly, countOnly
  delete   key, prefix or all, prev
  add      key, by, min, max, ttlMs
  txn      compare, success, failure
For binary data, use keyBase64, prefixBase64 and valueBase64.`,
    examples: [
      'coterie txn seat.json',
      `coterie txn <<'END'
  { "compare": [{ "key": "seat/12", "version": 0 }],
    "success": [{ "op": "put", "key": "seat/12", "value": "ann" }, { "op": "add", "key": "taken", "by": 1 }],
    "failure": [{ "op": "get", "key": "seat/12" }] }
  END`,
    ],
    load: async () => (await import('./transaction.js')).txn,
  },
  lease: {
    summary: 'grant, renew, revoke and list leases',
    description: `grant prints the id of the new lease. TIME has a unit: 500ms, 30s, 5m, 2h or 1d.
keep-alive renews the lease until SIGINT, then exits with 130. The lease then expires after its TTL.
list prints the id, TTL and remaining time of each lease.`,
    examples: ['coterie lease grant 30s', 'coterie put worker/1 here --lease "$(coterie lease grant 30s)"'],
    subcommands: {
      grant: { usage: ['lease grant TIME'], operands: [1, 1], load: async () => (await leases()).grant },
      'keep-alive': {
        usage: ['lease keep-alive ID [--once]'],
        options: ['once'],
        operands: [1, 1],
        load: async () => (await leases()).keepAlive,
      },
      revoke: { usage: ['lease revoke ID'], operands: [1, 1], load: async () => (await leases()).revoke },
      list: { usage: ['lease list'], operands: [0, 0], load: async () => (await leases()).list },
      keys: { usage: ['lease keys ID'], operands: [1, 1], load: async () => (await leases()).keys },
    },
  },
  lock: {
    summary: 'run a command while holding a lock',
    usage: ['lock NAME [--ttl TIME] [--wait TIME] [--] COMMAND ARGS…', 'lock NAME'],
    options: ['ttl', 'wait'],
    operands: [1, 1],
    description: `Acquires the lock, runs COMMAND, releases the lock and exits with COMMAND's exit code.
COMMAND receives the fencing token in COTERIE_LOCK_TOKEN. It is larger than that of every earlier holder.
Signals are forwarded to COMMAND. If the lock is lost, COMMAND receives SIGTERM, then SIGKILL after 5 s, and the
exit code is 4. If --wait expires while the lock is held elsewhere, the exit code is 1.
If this process stops renewing the lock, it expires after --ttl (default: 10s).
Without COMMAND, prints the token and holds the lock until SIGINT, then exits with 130.

Options go before COMMAND. The -- is required if ARGS contain --env-file, which Node.js would otherwise read itself.`,
    examples: ['coterie lock nightly -- ./report.sh --all', 'coterie lock nightly --wait 0s -- ./report.sh'],
    load: async () => (await import('./lock.js')).lock,
  },
  config: configCommand,
  queue: queueCommand,
  members: {
    summary: 'list or change the cluster members',
    description: `The list has these columns, separated by tabs: name, role (leader, voter or learner), health (healthy or
silent), address, and lag (committed entries that the member lacks, or - if unknown).

add registers a member before its process starts with --join. It becomes a voter once it has caught up.
remove is permanent. update changes the address at which the others dial a member.
Every change is safe to repeat. One that would lose the quorum is refused with exit code 1.
${permission}

can-stop exits with 0 if the other voters that respond and have caught up are a majority of all voters.
If NAME leads, they must also reach each other. It reserves nothing, and any client may call it.`,
    optionHelp: { wait: 'repeat can-stop for this long, until it passes (default: check once)' },
    examples: ['coterie members', 'coterie members add d wss://d.example.internal:7001', 'coterie members remove a'],
    defaultSubcommand: 'list',
    subcommands: {
      list: { usage: ['members [list]'], operands: [0, 0], load: async () => (await members()).list },
      add: {
        usage: ['members add NAME URL [--learner]'],
        options: ['learner'],
        operands: [2, 2],
        load: async () => (await members()).add,
      },
      remove: { usage: ['members remove NAME'], operands: [1, 1], load: async () => (await members()).remove },
      promote: { usage: ['members promote NAME'], operands: [1, 1], load: async () => (await members()).promote },
      demote: { usage: ['members demote NAME'], operands: [1, 1], load: async () => (await members()).demote },
      update: { usage: ['members update NAME URL'], operands: [2, 2], load: async () => (await members()).update },
      'can-stop': {
        usage: ['members can-stop NAME [--wait TIME]'],
        options: ['wait'],
        operands: [1, 1],
        load: async () => (await members()).canStop,
      },
    },
  },
  transfer: {
    summary: 'transfer leadership to another voter',
    usage: ['transfer [NAME]'],
    operands: [0, 1],
    description: `Makes NAME the leader, by default the most up-to-date other voter, and prints the new leader's name.
${permission}`,
    examples: ['coterie transfer', 'coterie transfer b'],
    load: async () => (await members()).transfer,
  },
  status: {
    summary: 'show the status of the responding member',
    usage: ['status'],
    operands: [0, 0],
    examples: ['coterie status', 'coterie status --urls ws://127.0.0.1:7001 --cluster orders'],
    load: async () => (await members()).status,
  },
  backup: backupCommand,
  serve: serveCommand,
  secret: {
    summary: 'print a new random secret',
    offline: true,
    usage: ['secret'],
    operands: [0, 0],
    description: 'Prints 256 random bits as 64 characters, for the cluster or for a named client.',
    examples: ['coterie secret', '(umask 077; coterie secret > cluster.secret)'],
    load: async () => (await import('./system-secret.js')).secret,
  },
  backups: backupsCommand,
  verify: verifyCommand,
  restore: restoreCommand,
  inspect: {
    summary: 'show what a data directory contains',
    offline: true,
    usage: ['inspect --data-dir DIR'],
    options: ['data-dir'],
    optionHelp: ofStoppedPeer,
    operands: [0, 0],
    description: 'Prints the cluster, the member, the end of the log, the checkpoint and the member list.',
    examples: ['coterie inspect --data-dir DIR'],
    load: async () => (await offline()).inspect,
  },
  recover: {
    summary: 'force a new cluster after quorum loss',
    offline: true,
    usage: ['recover --data-dir DIR [--allow-learner] [--bump-revisions N] --yes'],
    options: ['data-dir', 'allow-learner', 'bump-revisions', 'yes'],
    optionHelp: ofStoppedPeer,
    operands: [0, 0],
    description: `Turns this member into a single-member cluster. Use it only when the quorum is permanently lost.
Without --yes, prints what it would do and exits with 1.
Empty all other data directories of the old cluster before their peers start again.`,
    examples: ['coterie recover --data-dir DIR', 'coterie recover --data-dir DIR --yes'],
    load: async () => (await offline()).recover,
  },
};

/** The command with this name, if there is one. */
export function findCommand(name: string): CommandSpec | undefined {
  return Object.hasOwn(commandTable, name) ? commandTable[name] : undefined;
}
