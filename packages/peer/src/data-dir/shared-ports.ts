import { diskPorts, type DataDirPorts } from '@coterie/mvcc';
import { sameLock } from '@coterie/transport-ws/local';
import { TimeAnchor } from './time-anchor.js';

/**
 * The disk of a shared peer, whose lock is already held. Once the directory is replaced, a checkpoint would damage the
 * new host's store. It writes the history first, so these two calls stop it.
 */
export function sharedPorts(dir: string, checkpointBytes: number | undefined): DataDirPorts & { anchor: TimeAnchor } {
  const [ports, locked] = [diskPorts(dir, checkpointBytes), sameLock(dir)];
  const gone = (): Error => new Error(`${dir} was deleted or replaced`);
  const background: DataDirPorts['background'] = {
    ...ports.background,
    open: (path, mode, done) => (locked() ? ports.background.open(path, mode, done) : done(gone())),
    write: (file, bytes, at, done) => (locked() ? ports.background.write(file, bytes, at, done) : done(gone())),
  };
  return { ...ports, background, anchor: new TimeAnchor(dir) };
}
