// Takes a backup as a worker of the test's shared peer, and dies right after the given call.
import { openSharedPeer } from 'coterie';
import { scheduleBackups } from 'coterie/backups';
import { interceptFiles, numbering, optionsOf } from './faulty-world.mjs';

const { kind, root, target, member, encryptTo } = JSON.parse(process.argv[2] ?? '');
const numbered = numbering();
/** @type {import('./faulty-world.mjs').Gate} */
const gate = async (label, call) => {
  const isTarget = numbered(label) === target;
  const result = await call();
  if (isTarget) process.kill(process.pid, 'SIGKILL');
  return result;
};
const peer = await openSharedPeer(member);
const backups = await scheduleBackups(peer, { ...optionsOf(kind, root, gate), encryptTo });
interceptFiles(root, gate);
await backups.run();
await peer.close();
