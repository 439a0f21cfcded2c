import type { CommandSpec } from '../command.js';
import { serveFlags, type FlagSpec } from './flags.js';

/** `coterie serve` parses its own flags: it has many, and accepts etcd's syntax for them. */
export const serveCommand: CommandSpec = {
  summary: 'run a stand-alone member',
  offline: true,
  usage: [
    'serve',
    'serve --name NAME --cluster ID --peers NAME=URL,… [OPTIONS]',
    'serve --name NAME --cluster ID --listen HOST:PORT --join URL,… [OPTIONS]',
    'serve --config FILE',
    'serve --data-dir DIR [OPTIONS]',
  ],
  operands: [0, 0],
  description: `Without options, runs a single member on loopback and prints how to use it. Logs go to standard error.
SIGTERM and SIGINT hand over leadership and exit with 0.

With --data-dir and no name, cluster or members, runs the member of that directory without its application.
Pass only its secret and TLS options. Other commands then reach it with --data-dir.

Every option is also a variable (--data-dir is COTERIE_DATA_DIR) and a key of the --config file (dataDir).
An option overrides its variable, which overrides the file.

etcd's flags and ETCD_* variables work too. --listen-client-urls URL,… serves the etcd v3 API.`,
  examples: [
    'coterie serve',
    'coterie serve --name a --cluster orders --peers a=ws://127.0.0.1:7001,b=ws://127.0.0.1:7002,c=ws://127.0.0.1:7003',
    'coterie serve --listen-client-urls http://127.0.0.1:2379',
  ],
  ownOptions: () =>
    Object.entries<FlagSpec>(serveFlags)
      .map(([name, { takes = '', about }]) => `  ${`--${name} ${takes}`.padEnd(26)} ${about}\n`)
      .join(''),
  load: async () => (await import('./serve.js')).serve,
};
