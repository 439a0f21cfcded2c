import { toText } from './message-text.js';
import type { Report } from './report.js';

/** What `fetchSockets` returns of another server's socket. */
export interface SocketDetails {
  readonly id: string;
  readonly handshake: { readonly auth: unknown };
  readonly rooms: Iterable<string>;
  readonly data: unknown;
}

/** A client's `auth` that is nested deeper is not sent to other servers, where it could fail the whole reply. */
const authDepthMax = 64;

const isDeeper = (value: unknown, depth: number): boolean =>
  typeof value === 'object' &&
  value !== null &&
  (depth === 0 || Object.values(value).some((child) => isDeeper(child, depth - 1)));

/** A socket's details, without the parts that cannot be sent. */
export function detailsOf({ id, handshake, rooms, data }: SocketDetails, report: Report): object {
  const auth = isDeeper(handshake.auth, authDepthMax) ? {} : handshake.auth;
  // Some session middlewares attach their store, which has cycles.
  return {
    id,
    handshake: { ...handshake, auth, sessionStore: undefined },
    rooms: [...rooms],
    data: sendable(data, report),
  };
}

/** Omits the properties of `socket.data` that have no JSON form, such as a timer. They would fail the whole reply. */
function sendable(data: unknown, report: Report): unknown {
  const hasText = (value: unknown): boolean => {
    try {
      return toText([value]) !== '';
    } catch (error) {
      // The error's message can quote the data.
      report('fetchSockets omits a part of socket.data that has no JSON form', (error as Error).name);
      return false;
    }
  };
  return hasText(data) ? data : Object.fromEntries(Object.entries(data as object).filter(hasText));
}
