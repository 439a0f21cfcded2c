import { STATUS_CODES, type IncomingMessage, type Server as HttpServer } from 'node:http';
import type { Server as HttpsServer } from 'node:https';
import type { Duplex } from 'node:stream';

export type OnUpgrade = (request: IncomingMessage, socket: Duplex, head: Buffer) => void;

/** The path of a request target, without its query. */
export function upgradePath(request: IncomingMessage): string {
  return (request.url ?? '/').split('?', 1)[0] ?? '/';
}

/**
 * Claims the upgrades on one path of an application's server.
 *
 * A listener is not enough: `upgrade` goes to all listeners, and another `ws` server would answer on the same socket
 * and throw. So the server's `emit` is wrapped for this event and path. A listener is still needed, because without one
 * Node treats an upgrade as a plain request (https://nodejs.org/api/http.html#event-upgrade). It refuses other
 * WebSockets if the application has no listener.
 *
 * @returns a function that restores the server
 */
export function attachUpgradeGate(server: HttpServer | HttpsServer, path: string, onUpgrade: OnUpgrade): () => void {
  let attached = true;
  const target = server as HttpServer;
  // eslint-disable-next-line @typescript-eslint/unbound-method -- put back as it was, applied to its own server
  const emitBefore = target.emit;
  const ownBefore = Object.hasOwn(target, 'emit');

  const refuseAlone: OnUpgrade = (_request, socket) => {
    const listeners = target.listeners('upgrade');
    // With several gates on one server and no other listener, the first gate answers.
    if (listeners[0] === refuseAlone && listeners.every((listener) => gateListeners.has(listener))) {
      refuseUpgrade(socket, 404, 'nothing to upgrade to here');
    }
  };
  gateListeners.add(refuseAlone);

  const emit = function (this: HttpServer, event: string | symbol, ...args: unknown[]): boolean {
    if (attached && event === 'upgrade') {
      const [request, socket, head] = args as Parameters<OnUpgrade>;
      if (upgradePath(request) === path) {
        onUpgrade(request, socket, head);
        return true;
      }
    }
    return Reflect.apply(emitBefore, this, [event, ...args]) as boolean;
  };
  target.emit = emit as HttpServer['emit'];
  target.on('upgrade', refuseAlone);
  const restoreDecision = decideUpgrades(target, (request) => {
    if (!attached || request.method === 'CONNECT') return undefined;
    if (request.headers.upgrade?.toLowerCase() === 'websocket') return upgradePath(request) === path || undefined;
    // Java and curl offer h2c with ordinary requests, which Node would serve if the gates did not listen.
    return target.listeners('upgrade').every((listener) => gateListeners.has(listener)) ? false : undefined;
  });

  return () => {
    attached = false;
    restoreDecision();
    target.off('upgrade', refuseAlone);
    // A later wrapper of `emit` still calls ours, which now only forwards.
    if (target.emit !== (emit as HttpServer['emit'])) return;
    if (ownBefore) target.emit = emitBefore;
    else delete (target as { emit?: unknown }).emit;
  };
}

/**
 * Overrides Node's decision whether a request with an `Upgrade` header is an upgrade, unless `decide` returns
 * undefined.
 *
 * Without `shouldUpgradeCallback`, Node assigns its decision to `request.upgrade` and reads it back. So the class of
 * the server's option `IncomingMessage` gets a setter. A runtime that has neither keeps its own decision.
 *
 * @returns a function that restores the server
 */
function decideUpgrades(server: HttpServer, decide: (request: IncomingMessage) => boolean | undefined): () => void {
  const fields = server as unknown as Record<string | symbol, unknown>;
  const classKey = Object.getOwnPropertySymbols(server).find(({ description }) => description === 'IncomingMessage');
  const key = 'shouldUpgradeCallback' in server || classKey === undefined ? 'shouldUpgradeCallback' : classKey;
  const before = fields[key];
  if (typeof before !== 'function') return () => undefined;
  const upgrades = new WeakSet<object>();
  const own = (fields[key] =
    key === classKey
      ? class extends (before as typeof IncomingMessage) {
          get upgrade(): boolean {
            return upgrades.has(this);
          }
          set upgrade(value: boolean) {
            // The parser assigns it too, before the request has its method and headers.
            if (value && (!this.method || decide(this) !== false)) upgrades.add(this);
            else upgrades.delete(this);
          }
        }
      : (request: IncomingMessage): unknown => decide(request) ?? Reflect.apply(before, server, [request]));
  return () => {
    if (fields[key] === own) fields[key] = before;
  };
}

/** The gates' own listeners, which do not count as the application's. */
const gateListeners = new WeakSet<object>();

/** Answers an upgrade request with an HTTP error and ends the socket, whatever state it is in. */
export function refuseUpgrade(socket: Duplex, status: number, reason: string): void {
  socket.on('error', () => socket.destroy());
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'Error'}`,
    'Connection: close',
    'Content-Type: text/plain',
  ];
  socket.once('finish', () => socket.destroy());
  socket.end(`${[...head, `Content-Length: ${Buffer.byteLength(reason)}`].join('\r\n')}\r\n\r\n${reason}`);
}
