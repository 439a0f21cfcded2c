import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePorts } from '../../src/demo/free-ports.js';

export const example = fileURLToPath(new URL('../../production', import.meta.url));
const installed = fileURLToPath(new URL('../../../node_modules', import.meta.url));

export const names = ['a', 'b', 'c'] as const;
export type Name = (typeof names)[number];

const standIns = {
  // Runs the command in the home of that host, which also has its own PM2 daemon.
  ssh: `[ "$1" = -n ] && shift
export HOME="$HOSTS/$1" PM2_HOME="$HOSTS/$1/.pm2"
shift
cd "$HOME" && exec bash -c "$*"`,
  // Provides the built package without a registry.
  npm: `mkdir -p node_modules/.bin
ln -s '${installed}/coterie' node_modules/coterie
ln -s ../coterie/dist/cli/main.js node_modules/.bin/coterie`,
  pm2: `exec node '${installed}/pm2/bin/pm2' "$@"`,
};

/** Each host's settings are saved in another way. */
const editors: Record<Name, (text: string) => string> = {
  a: (text) => `${text}PASSWORD=it's$unset (really)\n`,
  b: (text) => text.replaceAll('\n', '\r\n'),
  c: (text) => `\uFEFF${text}`,
};

/** How a command ended, with both its output streams. */
export interface Ended {
  readonly ok: boolean;
  readonly output: string;
}

const portNames = ['peer', 'app', 'metrics', ...names] as const;
const addressOf = (name: Name): string => `127.0.0.${names.indexOf(name) + 2}`;

/** Three hosts on loopback addresses, to which a copy of the example is deployed. */
export class Hosts {
  readonly #root = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-hosts-')));
  readonly backups = path.join(this.#root, 'backups');
  readonly secret = randomBytes(32).toString('hex');
  readonly #ports: readonly number[];
  readonly #project = path.join(this.#root, 'project');

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
    fs.cpSync(example, this.#project, { recursive: true });
    fs.mkdirSync(path.join(this.#root, 'bin'));
    for (const [name, script] of Object.entries(standIns))
      fs.writeFileSync(path.join(this.#root, 'bin', name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    for (const name of names) this.prepare(name);
  }

  static async create(): Promise<Hosts> {
    return new Hosts(await freePorts(portNames.length));
  }

  /** Gives a host an empty disk, with only the example's settings, filled in. */
  prepare(name: Name, more: Readonly<Record<string, string>> = {}): void {
    const home = path.join(this.#root, name);
    const settings: Record<string, string | number> = {
      NAME: name,
      PEERS: names.map((each) => `${each}=wss://${addressOf(each)}:${this.port('peer')}`).join(),
      SECRET: this.secret,
      DATA_DIR: path.join(home, 'data'),
      BACKUP_TO: this.backups,
      BACKUP_SCHEDULE: '*/5 * * * * *',
      REPORT_SCHEDULE: '* * * * * *',
      PORT: this.port('app'),
      METRICS_PORT: this.port('metrics'),
      CONSOLE_PORT: this.port(name),
      ...more,
    };
    const text = fs
      .readFileSync(path.join(example, 'shop.env.example'), 'utf8')
      .replace(/^(\w+)=.*/gm, (line, key: string) => (key in settings ? `${key}='${settings[key]!}'` : line));
    fs.rmSync(home, { recursive: true, force: true, maxRetries: 5 });
    fs.mkdirSync(home);
    fs.writeFileSync(path.join(home, 'shop.env'), editors[name](text));
  }

  /** A host's name selects the port of its console. */
  port(of: (typeof portNames)[number]): number {
    return this.#ports[portNames.indexOf(of)]!;
  }

  url(name: Name, server: 'app' | 'metrics'): string {
    return `http://${addressOf(name)}:${this.port(server)}`;
  }

  /** Changes a file for the following deploys. */
  edit(file: string, change: (original: string) => string): void {
    fs.writeFileSync(path.join(this.#project, file), change(fs.readFileSync(path.join(example, file), 'utf8')));
  }

  deploy(args: string, waitSeconds = 180): Promise<Ended> {
    return this.#run('bash', [path.join(this.#project, 'deploy.sh'), ...args.split(' ')], {
      WAIT: String(waitSeconds),
    });
  }

  ssh(name: Name, command: string): Promise<Ended> {
    return this.#run(path.join(this.#root, 'bin/ssh'), [name, command]);
  }

  async stop(): Promise<void> {
    await Promise.all(names.map((name) => this.ssh(name, 'pm2 kill')));
  }

  async close(): Promise<void> {
    await this.stop();
    fs.rmSync(this.#root, { recursive: true, force: true, maxRetries: 5 });
  }

  #run(file: string, args: readonly string[], more: object = {}): Promise<Ended> {
    const env = {
      PATH: [path.join(this.#root, 'bin'), path.dirname(process.execPath), process.env['PATH']].join(':'),
      HOSTS: this.#root,
      // PM2 never contacts its servers.
      PM2_DISCRETE_MODE: 'true',
      PM2_DISABLE_VERSION_CHECK: 'true',
      PM2_NO_INTERACTION: 'true',
      ...more,
    };
    return new Promise((resolve) => {
      execFile(file, args, { env, maxBuffer: 2 ** 26 }, (error, out, err) =>
        resolve({ ok: !error, output: out + err }),
      );
    });
  }
}
