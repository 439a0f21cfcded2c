// Every use of Socket.IO's private fields is in this file.
import { checkPrivateFields } from '../adapters/private-fields.js';

interface Server {
  readonly _opts: { connectionStateRecovery?: { maxDisconnectionDuration: number } };
  readonly _nsps: Map<string, object>;
}

interface Socket {
  readonly pid: string;
  readonly acks: Map<number | undefined, unknown>;
  packet(packet: object): void;
}

const tested = 'Socket.IO 4.8';

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkNamespace(namespace: { readonly server: object }): void {
  checkPrivateFields(tested, namespace.server, ['_opts', '_nsps']);
  checkPrivateFields(tested, namespace, ['_onServerSideEmit']);
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkSocket(socket: object, recoverable: boolean): void {
  checkPrivateFields(tested, socket, recoverable ? ['acks', 'packet', 'pid'] : ['acks']);
}

export const recoveryOf = (server: object) => (server as Server)._opts.connectionStateRecovery;
export const namespacesOf = (server: object) => (server as Server)._nsps;
export const sessionIdOf = (socket: object) => (socket as Socket).pid;
export const acksOf = (socket: object) => (socket as Socket).acks;
export const sendPacket = (socket: object, packet: object) => (socket as Socket).packet(packet);
export const emitFromServer = (namespace: object, args: unknown[]) =>
  (namespace as { _onServerSideEmit(args: unknown[]): void })._onServerSideEmit(args);
