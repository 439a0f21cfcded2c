import { isKeyObject } from 'node:util/types';
import { invalid } from '@coterie/errors';
import { checkOptionNames, shown } from '@coterie/kv';
import { isObject } from './value-checks.js';

/** Options of a peer whose engine runs in a worker thread. See `docs/engine-thread.md`. */
export interface ThreadOptions {
  /**
   * The path or `file:` URL of `coterie/engine-worker`, from the same version of Coterie. It is needed only if a
   * bundler has hidden that file.
   */
  workerFile?: string | URL | undefined;
}

/** The options of `openPeer`, as far as this file looks into them. */
interface Options {
  readonly thread?: unknown;
  readonly transport?: unknown;
  readonly clock?: unknown;
  readonly cluster: object;
  readonly listen?: { readonly server?: unknown; readonly tls?: unknown } | undefined;
}

const cannotCross = "cannot be combined with thread, because it cannot be passed to the engine's thread";

/**
 * Checks `thread`, and that the other options can be passed to a worker.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option
 */
export function checkThread(options: Options): void {
  const { thread, listen } = options;
  if (thread === undefined || thread === false) return;
  if (thread !== true) checkThreadObject(thread);
  if (listen?.server !== undefined) throw invalid('listen.server', `${cannotCross}: use listen.port`);
  if (options.transport !== undefined) throw invalid('transport', cannotCross);
  if (options.clock !== undefined) throw invalid('clock', cannotCross);
  if (isObject(listen?.tls) && listen.tls['secureContext'] !== undefined)
    throw invalid('listen.tls.secureContext', `${cannotCross}: use cert and key`);
  portableOptions(options);
}

function checkThreadObject(thread: unknown): void {
  if (!isObject(thread) || 'href' in thread)
    throw invalid('thread', `must be a boolean or an object such as { workerFile }, not ${shown(thread)}`);
  checkOptionNames('thread.', thread, { workerFile: true });
  const { workerFile } = thread;
  const isFileUrl = isObject(workerFile) && workerFile['protocol'] === 'file:';
  if (workerFile !== undefined && !isFileUrl && (typeof workerFile !== 'string' || workerFile === ''))
    throw invalid('thread.workerFile', `must be a path or a file: URL, not ${shown(workerFile)}`);
}

/**
 * Copies the options as plain data, without those that the application's thread handles itself.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT that names an option with a function
 */
export function portableOptions<O extends Options>(options: O): O {
  const local = { logger: undefined, thread: undefined, autopilot: undefined };
  const shared = { ...options, ...local, cluster: { ...options.cluster, discovery: undefined } };
  // A pooled Buffer would take unrelated memory along.
  return copied(shared, '', (bytes) => new Uint8Array(bytes)) as O;
}

/** Buffers arrive in a worker as `Uint8Array`, whose `toString` does not return the PEM text. */
export function withBuffers<O extends Options>(options: O): O {
  return copied(options, '', (bytes) => Buffer.from(bytes)) as O;
}

/** The deepest option is `listen.tls.key[0].pem`. */
const depthMax = 8;

function copied(value: unknown, name: string, ofBytes: (bytes: Uint8Array) => Uint8Array, depth = 0): unknown {
  if (typeof value === 'function' || typeof value === 'symbol' || depth > depthMax)
    throw invalid(name, `${cannotCross}${name.endsWith('.allow') ? ': use roles' : ''}`);
  if (typeof value !== 'object' || value === null || isKeyObject(value)) return value;
  if (ArrayBuffer.isView(value)) return ofBytes(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
  if (Array.isArray(value)) return value.map((each, at) => copied(each, `${name}[${at}]`, ofBytes, depth + 1));
  const prefix = name === '' ? '' : `${name}.`;
  return Object.fromEntries(
    Object.entries(value).map(([key, each]) => [key, copied(each, `${prefix}${key}`, ofBytes, depth + 1)]),
  );
}
