import { invalid } from '@coterie/errors';
import { checkObject } from '@coterie/recipes/runtime';
import type { BackupDestination, Destination } from './destination.js';
import { directoryDestination } from './directory.js';
import { s3Destination } from './s3.js';

/**
 * Does not contact the destination, whose outage must not keep an application from starting. Errors never quote the
 * address, because a wrong one may contain a password.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export async function openDestination(argument: string, to: unknown, s3?: object): Promise<Destination> {
  const [, bucket, path = ''] = (typeof to === 'string' && /^s3:\/\/([\w.-]+)(\/[^?#]*)?$/.exec(to)) || [];
  if (bucket !== undefined) return s3Destination(bucket, `${path}/`.replace(/\/+/g, '/').slice(1), s3);
  if (s3 !== undefined) throw invalid('s3', 'needs a destination of the form s3://BUCKET/FOLDER');
  if (typeof to === 'object') {
    checkObject(to, argument, ['put', 'get', 'list', 'delete']);
    return { files: to as BackupDestination, prefix: '', needsReadBack: true };
  }
  // A mistyped URL or an unexpanded ~ would become a local directory. One letter before a colon is a Windows drive.
  if (typeof to === 'string' && !/^\s|^$|^~|^[\w+.@-]{2,}:|:\/\/|\0/.test(to)) return directoryDestination(to);
  throw invalid(argument, 'must be s3://BUCKET/FOLDER without credentials, or the full path of a directory without ~');
}

/**
 * Refuses what only a shell would remove or expand, and `s3//` without its colon. Only for writing: backups that are
 * already in such a folder stay readable.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function refuseMistyped(to: unknown): void {
  // A hidden Windows share ends with $, and a name may contain an apostrophe.
  if (typeof to !== 'string' || !/^["']|["'\s]$|\$[{(a-z_]|%[a-z_]{3,}%|^s3\/\//i.test(to)) return;
  const problem = 'must not have a variable such as $HOME, quotes, trailing white space or s3//';
  const remedy = 'write s3://BUCKET/FOLDER or the full path. If a folder really has such a name, rename it';
  throw invalid('to', `${problem}: ${remedy}`);
}
