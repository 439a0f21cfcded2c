import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { pause } from '@coterie/system';
import { environment, terminatingSignals } from './system-process.js';

/** Time between SIGTERM and SIGKILL for a command that no longer has its lock. */
export const graceSeconds = 5;

/** A watchdog that has not answered by then is assumed to have received no signal. */
const answerTimeoutMs = 2_000;

/**
 * Prints the name of each signal it receives, and answers an empty line with an empty line. Any other line is the
 * command's pid. A signal makes `read` fail like the end of the input does; `caught` distinguishes the two.
 */
const script = `
trap '' PIPE
${terminatingSignals.map((name) => `trap 'caught=1; echo ${name}' ${constants.signals[name]}`).join('\n')}
while :; do
  caught=
  if read -r line; then
    if [ -n "$line" ]; then pid=$line; else echo; fi
  elif [ -z "$caught" ]; then break; fi
done
[ -n "$pid" ] && kill -TERM "$pid" || exit
for _ in ${Array.from({ length: graceSeconds }, (_, i) => i).join(' ')}; do sleep 1; kill -0 "$pid" || exit; done
kill -KILL "$pid"`;

/**
 * A shell process next to a locked command, for two things that Node cannot do:
 *
 * - It stops the command if this process dies without running any code: by SIGKILL, a real-time signal or a crash.
 * - It detects signals that were sent to the whole process group, as Ctrl-C is. Node does not expose a signal's sender.
 */
export class Watchdog implements Disposable {
  readonly #shell: ChildProcessByStdio<Writable, Readable, null>;
  readonly #exited = new AbortController();
  readonly #questions: AbortController[] = [];
  /** The number of times each signal was reported and not yet asked for. */
  readonly #received = new Map<string, number>();

  private constructor() {
    const env = { PATH: environment['PATH'] };
    this.#shell = spawn('/bin/sh', ['-c', script, 'coterie-watchdog'], { stdio: ['pipe', 'pipe', 'ignore'], env });
    this.#shell.on('error', () => this.#exited.abort()).on('exit', () => this.#exited.abort());
    this.#shell.stdin.on('error', () => undefined);
    const lines = createInterface({ input: this.#shell.stdout }).on('error', () => this.#exited.abort());
    lines.on('line', (line) => {
      if (line === '') this.#questions.shift()?.abort();
      else this.#received.set(line, (this.#received.get(line) ?? 0) + 1);
    });
  }

  /** Resolves when the watchdog handles signals, or with undefined on a system without `/bin/sh`. */
  static async start(): Promise<Watchdog | undefined> {
    try {
      const watchdog = new Watchdog();
      await once(watchdog.#shell, 'spawn');
      await watchdog.#roundTrip();
      return watchdog;
    } catch {
      return undefined;
    }
  }

  /** Sets the process to stop if this one dies. */
  guard(pid: number): void {
    this.#shell.stdin.write(`${pid}\n`);
  }

  /** Whether a signal that this process just received also reached the watchdog, and so the whole process group. */
  async alsoReceived(name: NodeJS.Signals): Promise<boolean> {
    await this.#roundTrip();
    const count = this.#received.get(name) ?? 0;
    if (count > 0) this.#received.set(name, count - 1);
    return count > 0;
  }

  /** A shell runs its pending traps before its next command, so earlier signals are reported before the answer. */
  async #roundTrip(): Promise<void> {
    const answered = new AbortController();
    this.#questions.push(answered);
    this.#shell.stdin.write('\n');
    await pause(answerTimeoutMs, { signal: AbortSignal.any([answered.signal, this.#exited.signal]) });
  }

  [Symbol.dispose](): void {
    this.#shell.kill('SIGKILL');
  }
}
