// Validates what browsers send to the chat.
import type { IncomingMessage } from 'node:http';

const bodyBytesMax = 16 * 1024;
const userLengthMax = 40;
const textLengthMax = 2_000;

/** What is published to a room. */
export interface ChatMessage {
  readonly user: string;
  readonly text: string;
}

/** A request that the chat refuses with status 400. */
export class BadRequest extends Error {}

/** @throws BadRequest */
export function roomOf(url: URL): string {
  const room = url.searchParams.get('room') ?? '';
  if (!/^[\w-]{1,40}$/.test(room)) throw new BadRequest('room must have 1 to 40 letters, digits, - or _');
  return room;
}

/** Returns only the known fields, so that a user cannot add any to the events of other users. @throws BadRequest */
export async function readMessage(request: IncomingMessage): Promise<ChatMessage> {
  const { user, text } = ((await readJson(request)) ?? {}) as Record<string, unknown>;
  return { user: textOf('user', user, userLengthMax), text: textOf('text', text, textLengthMax) };
}

async function readJson(request: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes <= bodyBytesMax) chunks.push(chunk);
  }
  if (bytes > bodyBytesMax) throw new BadRequest(`the body has more than ${bodyBytesMax} bytes`);
  try {
    return JSON.parse(Buffer.concat(chunks).toString());
  } catch {
    throw new BadRequest('the body is not JSON');
  }
}

function textOf(field: string, value: unknown, lengthMax: number): string {
  if (typeof value === 'string' && value.length > 0 && value.length <= lengthMax) return value;
  throw new BadRequest(`${field} must be a string of 1 to ${lengthMax} characters`);
}
