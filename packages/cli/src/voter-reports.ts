import fs from 'node:fs';
import type { MemberInfo, PeerStatus } from '@coterie/peer';
import { parseUrl } from '@coterie/system';
import { isLoopback } from '@coterie/transport-ws/parts';
import { connectWith } from './connection.js';
import type { Options } from './options.js';
import { environment } from './system-process.js';

/** A firewall may hide a healthy voter from the command, so each step waits only this long. */
const reportTimeout = '2s';

/** Asks the voters, and whichever members are at the given addresses, for their status. Omits those that fail. */
export async function voterReports(options: Options, voters: readonly MemberInfo[]): Promise<PeerStatus[]> {
  const file = options['secret-file'];
  // A data directory has no credentials for other members, and a pipe yields its secret only once.
  if (options['data-dir'] !== undefined) return [];
  if (file !== undefined && fs.statSync(file, { throwIfNoEntry: false })?.isFile() !== true) return [];
  const given = (options.urls ?? environment['COTERIE_URLS'] ?? '').split(',').map((url) => url.trim());
  const advertised = voters.map(({ url }) => url).filter((url) => given.map(kindOf).includes(kindOf(url)));
  const results = await Promise.allSettled([...new Set([...given, ...advertised])].map((url) => ask(options, url)));
  return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
}

/** Credentials must travel as safely as on a given address, and a remote member's loopback is some other process. */
function kindOf(address: string): string | undefined {
  const url = parseUrl(address);
  return url ? `${url.protocol}${isLoopback(url.hostname)}` : undefined;
}

/** A client moves to the leader, but its first call goes to the member that it has dialed. */
async function ask(options: Options, url: string): Promise<PeerStatus> {
  const client = await connectWith({ ...options, urls: url, timeout: reportTimeout });
  return (await client.status().finally(() => client.close())) as unknown as PeerStatus;
}
