import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { afterEach } from 'vitest';

/** What an application sees. */
export interface ApplicationState {
  readonly featureLevel: number;
  readonly members: readonly { name: string; url: string; voter: boolean; zone?: string }[];
  /** Of the key `k`. */
  readonly value?: string;
}

/** A process of `application.mjs`. */
export interface Application {
  readonly ready: Promise<unknown>;
  state(): Promise<ApplicationState>;
  crash(): Promise<void>;
}

/** Returns a function that starts an application. They are killed after each test. */
export function applications(): (options: object) => Application {
  const running: Application[] = [];
  afterEach(() => Promise.all(running.splice(0).map((each) => each.crash())));
  return (options) => {
    const child = fork(new URL('application.mjs', import.meta.url), [JSON.stringify(options)], { execArgv: [] });
    const closed = once(child, 'close');
    const ready = answerOf(child, closed);
    // A test that fails earlier never waits for it.
    ready.catch(() => undefined);
    const state = async (): Promise<ApplicationState> => {
      await ready;
      child.send('state');
      return answerOf(child, closed) as Promise<ApplicationState>;
    };
    const crash = async (): Promise<void> => {
      child.kill('SIGKILL');
      await closed;
    };
    running.push({ ready, state, crash });
    return running.at(-1)!;
  };
}

async function answerOf(child: ChildProcess, closed: Promise<unknown>): Promise<unknown> {
  const ended = closed.then(() => Promise.reject(new Error('the application has ended')));
  const [answer] = (await Promise.race([once(child, 'message'), ended])) as unknown[];
  return answer;
}
