import { execFileSync } from 'node:child_process';

/** The checked-out commit, with `-dirty` if files have changed. Undefined outside a repository. */
export function commitId(): string | undefined {
  try {
    const describe = ['describe', '--always', '--dirty', '--exclude=*'];
    return execFileSync('git', describe, { encoding: 'utf8', stdio: 'pipe' }).trim();
  } catch {
    return undefined;
  }
}
