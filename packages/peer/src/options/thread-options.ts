import { isKeyObject } from 'node:util/types';
import { invalid } from '@coterie/errors';
import { checkOptionNames, shown } from '@coterie/kv';
import { type PeerOptions } from './peer-options.js';
import { isObject } from './value-checks.js';

const cannotCross = "cannot be combined with thread, because it cannot be passed to the engine's thread";

/**
 * Checks `thread`, and that the other options can be passed to a worker.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option
 */
export function checkThread(options: PeerOptions): void {
  const { thread, listen } = options;
  if (thread === undefined || thread === false) return;
  if (thread !== true) checkThreadObject(thread);
  if (listen?.server !== undefined) throw invalid('listen.server', `${cannotCross}: use listen.port`);
  if (listen?.streams !== undefined) throw invalid('listen.streams', cannotCross);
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
export function portableOptions(options: PeerOptions): PeerOptions {
  const local = { logger: undefined, thread: undefined, autopilot: undefined };
  const shared = { ...options, ...local, cluster: { ...options.cluster, discovery: undefined } };
  // A pooled Buffer would take unrelated memory along.
  return copied(shared, '', (bytes) => new Uint8Array(bytes)) as PeerOptions;
}

/** Buffers arrive in a worker as `Uint8Array`, whose `toString` does not return the PEM text. */
export function withBuffers(options: PeerOptions): PeerOptions {
  return copied(options, '', (bytes) => Buffer.from(bytes)) as PeerOptions;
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
