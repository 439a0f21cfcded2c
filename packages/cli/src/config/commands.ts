import type { CommandSpec } from '../command.js';

const reading = () => import('./reading.js');
const editing = () => import('./editing.js');
const change = ['author', 'comment', 'expect'] as const;

/** The entry of `coterie config` in the command table. */
export const configCommand: CommandSpec = {
  summary: 'read, change and roll out live configuration',
  description: `Every change needs --author. set, delete and import publish one release, or none if nothing changes.
set keeps an item's type. A new item is text, and needs --type if it also reads as JSON, such as 3 or false.
The VALUE - reads standard input.
import replaces all items, unless --merge is given. The format comes from the file name, or from --format.
import and gray start publish nothing if they print a warning, unless --yes is given.
Secrets are never printed, exported or replaced. An application's schema and authorize hook do not apply here.
diff compares the main release with its predecessor, unless versions are given.
Exits with 1 if something does not exist, another editor changed the namespace, or --verify fails.`,
  optionHelp: { yes: 'publish in spite of warnings' },
  examples: [
    'coterie config get pay/prod timeoutMs',
    'coterie config set pay/prod timeoutMs 3000 --type json --author ann',
    'coterie config import pay/prod pay.yaml --dry-run',
    'coterie config export pay/prod --format env > pay.env',
    'coterie config gray start pay/prod canary pay.yaml --percent 10 --author ann',
  ],
  subcommands: {
    list: { usage: ['config list'], operands: [0, 0], load: async () => (await reading()).list },
    get: {
      usage: ['config get NAMESPACE [KEY] [--release N | --instance ID --labels K=V,K=V]'],
      options: ['release', 'instance', 'labels'],
      operands: [1, 2],
      load: async () => (await reading()).get,
    },
    set: {
      usage: ['config set NAMESPACE KEY VALUE|- --author NAME [--type text|json] [--dry-run]'],
      options: [...change, 'type', 'dry-run'],
      operands: [3, 3],
      load: async () => (await editing()).set,
    },
    delete: {
      usage: ['config delete NAMESPACE KEY --author NAME [--dry-run]'],
      options: [...change, 'dry-run'],
      operands: [2, 2],
      load: async () => (await editing()).deleteItem,
    },
    import: {
      usage: ['config import NAMESPACE FILE|- --author NAME [--format FORMAT] [--merge] [--dry-run] [--yes]'],
      options: [...change, 'format', 'merge', 'dry-run', 'yes'],
      operands: [2, 2],
      load: async () => (await editing()).importFile,
    },
    export: {
      usage: ['config export NAMESPACE [--format FORMAT] [--release N]'],
      options: ['format', 'release'],
      operands: [1, 1],
      load: async () => (await reading()).exportFile,
    },
    history: {
      usage: ['config history NAMESPACE [--limit N]'],
      options: ['limit'],
      operands: [1, 1],
      load: async () => (await reading()).history,
    },
    diff: { usage: ['config diff NAMESPACE [FROM [TO]]'], operands: [1, 3], load: async () => (await reading()).diff },
    rollback: {
      usage: ['config rollback NAMESPACE VERSION --author NAME [--dry-run]'],
      options: [...change, 'dry-run'],
      operands: [2, 2],
      load: async () => (await editing()).rollback,
    },
    gray: {
      usage: [
        'config gray list|instances NAMESPACE',
        'config gray start NAMESPACE GRAY FILE|- --author NAME [--percent P] [--labels K=V,K=V] [--merge] [--yes]',
        'config gray percent NAMESPACE GRAY P --author NAME',
        'config gray promote|abandon NAMESPACE GRAY --author NAME',
      ],
      options: [...change, 'percent', 'labels', 'format', 'merge', 'yes'],
      operands: [2, 4],
      load: async () => (await import('./gray.js')).gray,
    },
    audit: {
      usage: ['config audit NAMESPACE [--limit N | --verify]'],
      options: ['limit', 'verify'],
      operands: [1, 1],
      load: async () => (await reading()).audit,
    },
    watch: {
      usage: ['config watch NAMESPACE [--instance ID] [--labels K=V,K=V]'],
      options: ['instance', 'labels'],
      operands: [1, 1],
      load: async () => (await reading()).watch,
    },
  },
};
