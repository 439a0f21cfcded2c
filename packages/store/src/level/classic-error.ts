import { CoterieError } from '@coterie/errors';
import { setTimeout } from '@coterie/system';

/**
 * What an error of classic-level is for whoever uses an ordered store.
 *
 * @param directory for the message, where it was to be opened
 */
export function levelError(what: string, error: unknown, directory?: string): Error {
  const code = codeOf(error);
  const cause = codeOf((error as { cause?: unknown }).cause);
  const message = `${what}: ${String((error as { cause?: unknown }).cause ?? error)}`;
  if (cause === 'LEVEL_LOCKED' && !systemRefusesLocks(message)) {
    const text = `the store in ${directory ?? 'this directory'} is already open, in this process or in another one`;
    return new CoterieError('ERR_DATA_DIR_IN_USE', { message: text, cause: error });
  }
  if (code === 'LEVEL_CORRUPTION' || cause === 'LEVEL_CORRUPTION')
    return new CoterieError('ERR_CORRUPT', { message, cause: error });
  // With a cause it is not closed: it could not be opened.
  if (code?.endsWith('_NOT_OPEN') === true && cause === undefined)
    return new CoterieError('ERR_CLOSED', { message, cause: error });
  return new CoterieError('ERR_STORAGE', { message, cause: error });
}

/**
 * As {@link levelError}, of a read of the stored state: see `readError`. What the system said stands in the text alone,
 * in the words of its C library (glibc and macOS, musl).
 */
export function levelReadError(error: unknown): Error {
  const shown = levelError('cannot read', error);
  const { message } = shown;
  const unreadable = (shown as CoterieError).code === 'ERR_STORAGE' && /: (Input\/output|I\/O) error$/.test(message);
  return unreadable ? new CoterieError('ERR_CORRUPT', { message, cause: error }) : shown;
}

/** Whether a read found no file descriptor left for a table: see {@link retryOnDescriptorShortage}. */
export function lacksDescriptor(error: unknown): boolean {
  return /: (Too many open files( in system)?|No file descriptors available)$/.test((error as Error).message);
}

/** How often a read is tried that found no file descriptor, and how long it rests between: a minute in all. */
const triesMax = 600;
const restMs = 100;

/**
 * Reads again while no file descriptor is left. LevelDB opens a table when something is first read from it, and does
 * not keep the error; but whoever applies entries cannot go on behind one.
 *
 * @throws CoterieError
 */
export async function retryOnDescriptorShortage<T>(read: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await read();
    } catch (error) {
      if (tries >= triesMax || !lacksDescriptor(error)) {
        throw error instanceof CoterieError ? error : levelReadError(error);
      }
      await new Promise((resolve) => setTimeout(resolve, restMs));
    }
  }
}

/**
 * classic-level has one code for a lock that is held and for one that the system could not give (ENOLCK of a network
 * file system whose lock service is away, ENOTSUP, EIO, …). What the system said stands at the end.
 */
function systemRefusesLocks(message: string): boolean {
  if (!message.includes('IO error: lock ')) return false;
  const said = message.slice(message.lastIndexOf(': ') + 2);
  return !/^(already held by process|Resource temporarily unavailable|Permission denied)/.test(said);
}

function codeOf(error: unknown): string | undefined {
  return typeof error === 'object' && error !== null ? (error as { code?: string }).code : undefined;
}
