import { fork } from 'node:child_process';

/** A seed that takes longer hangs. */
const seedMsMax = 300_000;

/** Runs seeds one at a time. It keeps its process while they pass, because optimized code runs much faster. */
export class WorldProcess {
  /** @type {import('node:child_process').ChildProcess | undefined} */
  #child;
  #args;

  /** @param {[bundle: string] | [bundle: string, mutant: string]} args */
  constructor(...args) {
    this.#args = args;
  }

  /**
   * @param {number} seed
   * @param {import('./shared-parts.mjs').World} world
   * @returns {Promise<string | undefined>} the first problem; empty if there is none, undefined if the seed hangs
   */
  async problemOf(seed, world) {
    this.#child ??= await this.#start();
    this.#child.send({ seed, world });
    const problem = await answerOf(this.#child);
    // A failed world is left in the middle of its run.
    if (problem !== '') this.close();
    return problem;
  }

  close() {
    this.#child?.kill('SIGKILL');
    this.#child = undefined;
  }

  async #start() {
    const child = fork(new URL('mutant-world.mjs', import.meta.url), this.#args, {
      execArgv: ['--max-semi-space-size=64'],
      serialization: 'advanced',
    });
    if ((await answerOf(child)) === 'ready') return child;
    child.kill('SIGKILL');
    throw new Error(`the simulator did not load: ${this.#args.join(' ')}`);
  }
}

/** @param {import('node:child_process').ChildProcess} child @returns {Promise<string | undefined>} */
function answerOf(child) {
  return new Promise((resolve) => {
    const finish = (/** @type {string | undefined} */ answer) => {
      clearTimeout(timer);
      child.off('message', finish).off('exit', exited);
      resolve(answer);
    };
    const exited = () => finish(`process ended with ${child.exitCode ?? child.signalCode}`);
    const timer = setTimeout(() => finish(undefined), seedMsMax);
    child.on('message', finish).on('exit', exited);
  });
}
