import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { retryWhileBusy } from '@coterie/system';

/** The content of the file `SOCKET` in a data directory. Readers ignore other fields. */
export interface Endpoint {
  readonly clusterId: string;
  /** Relative to the data directory if the socket is in it, because containers may mount it at different paths. */
  readonly address: string;
  /** The key of both ends' proofs, in hex. */
  readonly token: string;
  /** The host's real path of the data directory. */
  readonly dataDir: string;
}

/** The client name of a connection that only waits for the host to go away. */
export const standbyName = 'standby';

export const fileName = 'SOCKET';
const socketName = /^coterie-[0-9a-f]{12}\.sock$/;
/** macOS has 104 bytes for a socket's path and its terminator. A longer path is silently truncated. */
const pathBytesMax = 103;

/** The addresses for a new host, best first. A file system such as exFAT has no sockets. */
export function newAddresses(dataDir: string): readonly string[] {
  const name = `coterie-${randomBytes(6).toString('hex')}`;
  if (process.platform === 'win32') return [`\\\\.\\pipe\\${name}`];
  const socket = `${name}.sock`;
  // TMPDIR can be too long. POSIX guarantees the last directory.
  return [socket, path.resolve(os.tmpdir(), socket), path.join('/tmp', socket)].filter(
    (address) => Buffer.byteLength(socketPath(dataDir, address)) <= pathBytesMax,
  );
}

/** The path to bind or connect to. */
export function socketPath(dataDir: string, address: string): string {
  return path.isAbsolute(address) ? address : path.join(dataDir, address);
}

/** @throws Error if the file is missing or damaged, or its socket cannot be used from here */
export function readEndpoint(dataDir: string): Endpoint {
  const file = path.join(dataDir, fileName);
  const text = fs.readFileSync(file, 'utf8');
  let found: Partial<Endpoint> = {};
  try {
    found = { ...(JSON.parse(text) as Partial<Endpoint>) };
  } catch {
    // The parser's message would quote the token.
  }
  const { clusterId, address, token } = found;
  if (typeof clusterId !== 'string' || typeof address !== 'string' || !/^[0-9a-f]{64}$/.test(token ?? ''))
    throw new Error(`${file} is damaged`);
  // A copy of a data directory must not lead to the host of the original.
  if (path.isAbsolute(address) && found.dataDir !== fs.realpathSync.native(dataDir))
    throw new Error(`${file} was written for the directory ${found.dataDir}`);
  if (Buffer.byteLength(socketPath(dataDir, address)) > pathBytesMax)
    throw new Error(`the path of the socket in ${dataDir} has more than ${pathBytesMax} bytes`);
  return found as Endpoint;
}

/** Replaces the file, and removes the socket that it named. The caller must hold the directory's lock. */
export async function writeEndpoint(endpoint: Endpoint): Promise<void> {
  const { dataDir } = endpoint;
  try {
    const { address } = readEndpoint(dataDir);
    if (socketName.test(path.basename(address))) fs.rmSync(socketPath(dataDir, address));
  } catch {
    // There is no previous socket, or it belongs to another user.
  }
  const file = path.join(dataDir, fileName);
  await retryWhileBusy(async () => {
    fs.rmSync(`${file}.tmp`, { force: true });
    fs.writeFileSync(`${file}.tmp`, JSON.stringify(endpoint), { flag: 'wx', mode: 0o600 });
    fs.renameSync(`${file}.tmp`, file);
  });
}
