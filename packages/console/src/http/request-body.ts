import type { IncomingMessage } from 'node:http';
import { isPlainObject } from '@coterie/kv';
import { HttpError } from './http-error.js';

/**
 * Reads a JSON object.
 *
 * @param parsed the `body` of the framework's request, which is used if its parser has consumed the stream
 * @throws HttpError
 */
export async function readJson(
  request: IncomingMessage,
  parsed: unknown,
  bytesMax: number,
): Promise<Readonly<Record<string, unknown>>> {
  let body = request.readableEnded ? parsed : await readBytes(request, bytesMax);
  try {
    if (typeof body === 'string' || Buffer.isBuffer(body)) body = JSON.parse(body.toString());
  } catch {
    throw new HttpError(400, 'the request body is not valid JSON');
  }
  if (!isPlainObject(body)) throw new HttpError(400, 'the request body must be a JSON object');
  return body;
}

async function readBytes(request: IncomingMessage, bytesMax: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      if ((bytes += chunk.length) > bytesMax) break;
      chunks.push(chunk);
    }
  } catch {
    throw new HttpError(400, 'the request was aborted');
  }
  if (bytes > bytesMax) throw new HttpError(413, `the request exceeds ${bytesMax} bytes`, { connection: 'close' });
  return Buffer.concat(chunks);
}
