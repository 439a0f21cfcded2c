import { CoterieError } from '@coterie/errors';
import { parseUrl } from '@coterie/system';

/** Whether a client's certificate would authenticate a peer with this name or host. */
export type PassesAsPeer = (nameOrHost: string) => boolean;

/**
 * A member reads and writes everything, so a named client must not create a member that it could pose as.
 *
 * @param member the member that the client adds or updates; untrusted input
 * @throws CoterieError ERR_PERMISSION
 */
export function refuseSelfAdmission(
  member: { readonly name?: unknown; readonly url?: unknown },
  members: readonly { readonly name: string; readonly url: string }[],
  passesAsPeer: PassesAsPeer,
): void {
  // The client gains nothing from a name or host that a member already has.
  const inUse = members.flatMap(({ name, url }) => [name, hostOf(url)]);
  const claimed = [member.name, hostOf(member.url)].find(
    (each): each is string => typeof each === 'string' && !inUse.includes(each) && passesAsPeer(each),
  );
  if (claimed === undefined) return;
  const message = `a named client may not make '${claimed}' a member: its own certificate is valid for that name`;
  throw new CoterieError('ERR_PERMISSION', { message, outcome: 'not-applied' });
}

function hostOf(url: unknown): string | undefined {
  return typeof url === 'string' ? parseUrl(url)?.hostname.replace(/^\[|\]$/g, '') : undefined;
}
