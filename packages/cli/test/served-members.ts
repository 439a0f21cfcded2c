import fs from 'node:fs';
import { afterEach } from 'vitest';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { start, type Running } from './command.js';

/** Starts `coterie serve` processes in temporary directories, and stops them after each test. */
export function servedMembers(): {
  readonly directory: () => string;
  readonly serve: (line: string, env?: Readonly<Record<string, string>>, cwd?: string) => Running;
} {
  const fresh = temporaryPaths();
  const running: Running[] = [];
  afterEach(async () => {
    for (const { child } of running) child.kill('SIGKILL');
    await Promise.all(running.splice(0).map(({ ended }) => ended));
  });
  const directory = (): string => {
    const path = fresh();
    fs.mkdirSync(path, { recursive: true });
    return path;
  };
  const serve = (line: string, env = {}, cwd = directory()): Running => {
    const args = ['serve', ...line.split(/\s+/).filter(Boolean)];
    running.push(start(env, args, [], cwd));
    return running.at(-1)!;
  };
  return { directory, serve };
}

export const ready = (member: Running): Promise<string> => member.saw('is ready');

/** Sends SIGTERM. @returns the exit code */
export async function stop({ child, ended }: Running): Promise<number | null> {
  child.kill('SIGTERM');
  return (await ended).code;
}
