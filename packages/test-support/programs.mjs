// Child processes whose output a test follows. JavaScript, so that the scripts in scripts/etcd can import it too.
import { spawn, spawnSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';

/** A margin that catches hangs, not a claim about speed. */
const waitMs = 45_000;

/** Variables that would configure etcd, etcdctl, Patroni or Coterie behind the test's back, and proxy settings. */
const foreign = /^(ETCD|PATRONI|COTERIE_|PG)|_proxy$/i;
const environment = Object.fromEntries(Object.entries(process.env).filter(([name]) => !foreign.test(name)));

/** @param {string} program */
export const isInstalled = (program) => spawnSync(program, ['--version'], { stdio: 'ignore' }).status === 0;

/**
 * Polls until `check` returns a truthy value. An exception counts as "not yet".
 *
 * @template T
 * @param {string} what
 * @param {() => T | Promise<T>} check
 * @returns {Promise<NonNullable<T>>}
 */
export async function until(what, check, timeoutMs = waitMs) {
  const deadline = performance.now() + timeoutMs;
  /** @type {unknown} */
  let cause;
  for (let pauseMs = 5; performance.now() < deadline; pauseMs = Math.min(pauseMs * 2, 250)) {
    try {
      const found = await check();
      if (found) return found;
    } catch (error) {
      cause = error;
    }
    await sleep(pauseMs);
  }
  throw new Error(`timed out after ${timeoutMs} ms waiting for ${what}`, { cause });
}

/** A running program. */
export class Program {
  stdout = '';
  stderr = '';

  /** @param {readonly string[]} command @param {import('node:child_process').SpawnOptionsWithoutStdio} [options] */
  constructor([file = '', ...args], options = {}) {
    this.child = spawn(file, args, { ...options, env: { ...environment, ...options.env } });
    this.child.stdout.setEncoding('utf8').on('data', (/** @type {string} */ text) => (this.stdout += text));
    this.child.stderr.setEncoding('utf8').on('data', (/** @type {string} */ text) => (this.stderr += text));
    this.child.on('error', (error) => (this.stderr += error.message));
    this.child.stdin.on('error', () => undefined);
    /** @type {Promise<number | null>} */
    this.exited = new Promise((resolve) => this.child.once('close', resolve));
  }

  /** Waits until standard output contains the text. @param {string} text */
  async printed(text) {
    await until(`'${text}'`, () => this.stdout.includes(text)).catch((/** @type {unknown} */ cause) => {
      throw new Error(`${this.child.spawnargs.join(' ')} did not print '${text}':\n${this.stdout}${this.stderr}`, {
        cause,
      });
    });
  }

  /** @param {NodeJS.Signals} [signal] */
  async stop(signal = 'SIGKILL') {
    this.child.kill(signal);
    await this.exited;
  }
}

/**
 * Runs a program to its end.
 *
 * @param {readonly string[]} command
 * @param {import('node:child_process').SpawnOptionsWithoutStdio & { input?: string }} [options]
 */
export async function run(command, { input = '', ...options } = {}) {
  const program = new Program(command, { timeout: waitMs, killSignal: 'SIGKILL', ...options });
  program.child.stdin.end(input);
  const code = await program.exited;
  return { code, stdout: program.stdout, stderr: program.stderr };
}
