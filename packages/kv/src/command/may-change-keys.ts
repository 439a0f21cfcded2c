import { commandTag } from './command.js';
import { decodeCommand } from './decode.js';
import type { WriteRequest } from './operation.js';

/** Writes that leave every key as it is. */
const keeping: ReadonlySet<WriteRequest['kind']> = new Set([
  ...(['compact', 'grantLease', 'renewLeases', 'attachLease'] as const),
  ...(['setQuota', 'removeQuota', 'countQuota', 'raiseLevel'] as const),
]);

/** Whether a command may affect a read of keys. True for one that cannot be decoded. */
export function mayChangeKeys(command: Uint8Array): boolean {
  const [, tag] = command;
  if (tag !== commandTag.write && tag !== commandTag.expireLeases) return false;
  try {
    const decoded = decodeCommand(command);
    if (decoded.kind === 'write') return !keeping.has(decoded.request.kind);
    return decoded.kind === 'expireLeases' && decoded.leases.length > 0;
  } catch {
    return true;
  }
}
