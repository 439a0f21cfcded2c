import { etcdError, gatewayError } from './status.js';

const [quote, backslash, open, close] = Buffer.from('"\\{}') as unknown as [number, number, number, number];
/** White space, and the bytes of a UTF-8 byte order mark. */
const separators = new Set([0x20, 0x09, 0x0a, 0x0d, 0xef, 0xbb, 0xbf]);

/**
 * Parses a request body as a sequence of JSON objects, and yields each one as soon as it is complete. A client of a
 * streaming call may keep the body open, and need not put one object on each line.
 *
 * @throws StatusError for invalid JSON, or an object above `bytesMax`
 */
export async function* jsonDocuments(body: AsyncIterable<Buffer>, bytesMax: number): AsyncGenerator<unknown, void> {
  let parts: Buffer[] = [];
  let [bytes, depth, inString, escaped] = [0, 0, false, false];
  for await (const chunk of body) {
    let start = 0;
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at]!;
      if (++bytes > bytesMax) throw etcdError('tooLarge');
      if (depth === 0) {
        start = at;
        if (byte === open) depth = 1;
        else if (!separators.has(byte))
          throw gatewayError('InvalidArgument', 'the body must be a JSON object in UTF-8');
      } else if (escaped) escaped = false;
      else if (byte === quote) inString = !inString;
      else if (inString) escaped = byte === backslash;
      else if (byte === open) depth++;
      else if (byte === close && --depth === 0) {
        const document = parse(Buffer.concat([...parts, chunk.subarray(start, at + 1)]));
        [parts, bytes] = [[], 0];
        yield document;
      }
    }
    if (depth > 0) parts.push(chunk.subarray(start));
  }
  if (depth > 0) throw gatewayError('InvalidArgument', 'the body ends inside a JSON object');
}

function parse(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString('utf8'));
  } catch {
    // The parser's message quotes the body, which may contain a password.
    throw gatewayError('InvalidArgument', 'the body is not valid JSON');
  }
}
