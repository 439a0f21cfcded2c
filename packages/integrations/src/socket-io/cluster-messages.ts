import { CoterieError } from '@coterie/errors';
import { fromText, toText } from './message-text.js';

/*
 * The messages of Socket.IO's cluster adapter, as the values of channels: `1 <sender> [<type>,<data>]`. The version and
 * the sender come first, so that a server skips its own messages without parsing them.
 */

/** The numbers of Socket.IO's `MessageType`. */
export const messageTypes = {
  initialHeartbeat: 1,
  heartbeat: 2,
  broadcast: 3,
  join: 4,
  leave: 5,
  disconnect: 6,
  fetch: 7,
  fetchReply: 8,
  emit: 9,
  emitReply: 10,
  clientCount: 11,
  ack: 12,
  close: 13,
} as const;

type Fields = Readonly<Record<string, unknown>>;

/** A message or reply. Its namespace follows from its channel. */
export interface Envelope {
  readonly uid: string;
  readonly type: number;
  readonly data: Fields;
}

const version = '1';
/** Data that is nested deeper, or has a cycle, is left to `toText`. */
const plainDepthMax = 16;

/** How each message of this sender begins. */
export const headOf = (uid: string): string => `${version} ${uid} `;

/** Throws if the data has no JSON form. */
export function encodeMessage(uid: string, type: number, data: object = {}): string {
  const body = [type, data];
  return headOf(uid) + (isPlain(data, plainDepthMax) ? JSON.stringify(body) : toText(body));
}

/** Whether `toText` would replace nothing. Its replacer costs more than this check. */
function isPlain(value: unknown, depth: number): boolean {
  if (typeof value === 'string') return !value.startsWith('\0');
  if (typeof value !== 'object' || value === null) return typeof value !== 'function' && typeof value !== 'bigint';
  if (depth === 0 || 'toJSON' in value) return false;
  if (Array.isArray(value)) return value.every((child) => isPlain(child, depth - 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  return Object.values(value).every((child) => isPlain(child, depth - 1));
}

/** @throws CoterieError ERR_PROTOCOL, which never quotes the data */
export function decodeMessage(text: string): Envelope {
  const [head, given, uid = ''] = /^(\d{1,9}) (?:(\w{1,64}) )?/.exec(text) ?? [];
  if (head === undefined) throw refusal('it has no version');
  if (given !== version) throw refusal(`it has version ${given}, and this release reads version ${version}`);
  let body: unknown;
  try {
    body = fromText(text.slice(head.length));
  } catch {
    throw refusal('it is not valid JSON');
  }
  const [type, data] = Array.isArray(body) ? (body as unknown[]) : [];
  if (uid === '' || typeof type !== 'number' || !isObject(data) || !isComplete(type, data))
    throw refusal('it is malformed');
  return { uid, type, data };
}

const refusal = (message: string): CoterieError => new CoterieError('ERR_PROTOCOL', { message });
const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

/** An incomplete message could do harm. For example, missing rooms would select all sockets. */
function isComplete(type: number, { opts, packet, rooms, sockets, clientCount, requestId }: Fields): boolean {
  const selects = isObject(opts) && Array.isArray(opts['rooms']) && Array.isArray(opts['except']);
  const hasId = typeof requestId === 'string';
  switch (type) {
    case messageTypes.initialHeartbeat:
    case messageTypes.heartbeat:
    case messageTypes.close:
      return true;
    case messageTypes.broadcast:
      return selects && isObject(packet) && typeof packet['type'] === 'number' && Array.isArray(packet['data']);
    case messageTypes.join:
    case messageTypes.leave:
      return selects && Array.isArray(rooms);
    case messageTypes.disconnect:
      return selects;
    case messageTypes.fetch:
      return selects && hasId;
    case messageTypes.fetchReply:
      return hasId && Array.isArray(sockets) && sockets.every(isObject);
    case messageTypes.emit:
      return Array.isArray(packet);
    case messageTypes.clientCount:
      return hasId && Number.isInteger(clientCount);
    case messageTypes.emitReply:
    case messageTypes.ack:
      return hasId;
    default:
      return false;
  }
}
