import type { IncomingMessage } from 'node:http';
import { isPlainObject } from '@coterie/kv';
import { clearTimeout, piecesMax, setTimeout } from '@coterie/system';
import type { Pass } from '../access/admission.js';
import { limits } from '../limits.js';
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
  pass?: Pass,
): Promise<Readonly<Record<string, unknown>>> {
  let body = parsed;
  if (request.readableEnded) await pass?.charge(Number(request.headers['content-length']) || 0);
  else {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_, reject) => {
      const message = `the request did not arrive within the limit of ${limits.transferMs} ms`;
      timer = setTimeout(() => reject(new HttpError(408, message)), limits.transferMs);
    });
    const bytes = await Promise.race([readBytes(request, bytesMax, pass), late]).finally(() => clearTimeout(timer));
    await pass?.charge(bytes.length);
    body = bytes;
  }
  if (typeof body === 'string' || Buffer.isBuffer(body)) body = parseJson('the request body', body.toString());
  if (!isPlainObject(body)) throw new HttpError(400, 'the request body must be a JSON object');
  return body;
}

async function readBytes(request: IncomingMessage, bytesMax: number, pass: Pass | undefined): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      if ((bytes += chunk.length) > bytesMax)
        throw new HttpError(413, `the request exceeds the limit of ${bytesMax} bytes`);
      if (chunks.push(chunk) > piecesMax(bytes))
        throw new HttpError(413, `the request exceeds the limit of ${chunks.length - 1} pieces for ${bytes} bytes`);
      pass?.receive(bytes);
    }
  } catch (error) {
    throw error instanceof HttpError ? error : new HttpError(400, 'the request was aborted');
  }
  return Buffer.concat(chunks);
}

/**
 * Counts the values before it parses, because time and memory depend on their number more than on the length.
 *
 * @param budget may be shared by several texts
 * @throws HttpError
 */
export function parseJson(what: string, text: string, budget: { values: number } = { values: 0 }): unknown {
  for (let at = 0, quoted = false; at < text.length; at++) {
    const char = text[at];
    if (char === '\\') at++;
    else if (char === '"') quoted = !quoted;
    else if (!quoted && (char === ',' || char === '[' || char === '{') && ++budget.values > limits.jsonValues)
      throw new HttpError(413, `the request exceeds the limit of ${limits.jsonValues} JSON values`);
  }
  try {
    return JSON.parse(text);
  } catch {
    throw new HttpError(400, `${what} is not valid JSON`);
  }
}
