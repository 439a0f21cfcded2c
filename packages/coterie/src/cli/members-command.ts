import type { CommandSpec } from './command.js';

const members = () => import('./members.js');

const permission = 'A named client needs manage: true in its account.';

/** `coterie members` and its subcommands. */
export const membersCommand: CommandSpec = {
  summary: 'list or change the cluster members',
  description: `The list has these columns, separated by tabs: name, role (leader, voter or learner), health (healthy or
silent), address, and lag (committed entries that the member lacks, or - if unknown).

add registers a member before its process starts with --join. It becomes a voter once it has caught up.
remove is permanent. update changes the address at which the others dial a member.
Every change is safe to repeat. One that would lose the quorum is refused with exit code 1.
${permission}`,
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
  },
};

/** `coterie transfer`. */
export const transferCommand: CommandSpec = {
  summary: 'transfer leadership to another voter',
  usage: ['transfer [NAME]'],
  operands: [0, 1],
  description: `Makes NAME the leader, by default the most up-to-date other voter, and prints the new leader's name.
${permission}`,
  examples: ['coterie transfer', 'coterie transfer b'],
  load: async () => (await members()).transfer,
};
