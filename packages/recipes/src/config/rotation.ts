import type { Deadline } from '../kernel/call.js';
import type { Context } from './context.js';
import { configLimits } from './limits.js';
import { commit, type Authorship, type Plan } from './storage/commit.js';
import { encodeRelease, refOf, type StoredRelease } from './storage/records.js';
import type { Snapshot } from './storage/snapshot.js';

/**
 * Selects the encryption key of a namespace, and republishes the releases in use under it. Each release is a
 * transaction of its own, because they do not fit into one; an interrupted rotation can be repeated.
 *
 * @returns the versions of the new releases
 */
export async function rotate(context: Context, deadline: Deadline, by: Authorship, keyId: string): Promise<number[]> {
  await deadline.wait(context.secrets.key(keyId));
  const versions: number[] = [];
  for (let step = 0; step <= configLimits.grays; step++) {
    const plan = await commit(context, deadline, by, (snapshot, stamp) => nextStep(context, snapshot, stamp, keyId));
    if (plan?.release === undefined) break;
    versions.push(plan.release.info.version);
  }
  return versions;
}

async function nextStep(
  { secrets }: Context,
  snapshot: Snapshot,
  stamp: Authorship & { readonly at: number },
  keyId: string,
): Promise<Plan | undefined> {
  const { head } = snapshot;
  const outdated = ({ content }: StoredRelease): boolean =>
    [...content.values()].some(({ secret }) => secret !== undefined && secret.keyId !== keyId);
  const fields = { ...stamp, version: head.latest + 1 };
  const audit = { action: 'rotate', keyId } as const;

  const current = await snapshot.current();
  if (current !== undefined && outdated(current)) {
    const from = current.info.version;
    const release = encodeRelease({ ...fields, baseVersion: from }, await secrets.reseal(current.content, keyId));
    return { audit: { ...audit, from, to: fields.version }, head: { keyId, current: refOf(release) }, release };
  }
  for (const gray of head.grays) {
    const old = await snapshot.referenced(gray.release);
    if (!outdated(old)) continue;
    const release = encodeRelease({ ...old.info, ...fields }, await secrets.reseal(old.content, keyId));
    const grays = head.grays.map((each) => (each === gray ? { ...gray, release: refOf(release) } : each));
    const versions = { from: old.info.version, to: fields.version };
    return { audit: { ...audit, ...versions, gray: gray.name }, head: { keyId, grays }, release };
  }
  return head.keyId === keyId ? undefined : { audit, head: { keyId } };
}
