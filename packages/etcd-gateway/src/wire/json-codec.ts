import type { Type } from 'protobufjs';
import { tokenHeapBytes, tokensMax, tooManyFields, type Codec, type Parser, type SizeLimit } from './codec.js';
import { fromJson, toJson } from './json-mapping.js';
import { schemaOf } from './schema.js';
import { etcdError, gatewayError } from './status.js';

const [quote, backslash, open, close, bracket, comma, colon] = Buffer.from('"\\{}[,:');
/** White space, and the bytes of a UTF-8 byte order mark. */
const separators = new Set([0x20, 0x09, 0x0a, 0x0d, 0xef, 0xbb, 0xbf]);
/** Stands for encoded entries. A response that has them has no string fields, so nothing else looks like it. */
const placeholder = '\0';

/** etcd's JSON. A streaming response is one line. */
export const jsonCodec: Codec = {
  parser,
  encode(type, response, streaming) {
    const paged: (readonly Uint8Array[])[] = [];
    const json = toJson(type, response, (pages) => {
      paged.push(pages);
      return placeholder;
    });
    const text = streaming ? `${JSON.stringify({ result: json })}\n` : JSON.stringify(json);
    if (paged.length === 0) return [Buffer.from(text)];
    return text.split(JSON.stringify(placeholder)).flatMap((part, at) => {
      const pages = paged[at]?.map((page, index) => (index === 0 ? page.subarray(1) : page));
      return [Buffer.from(part), ...(pages ?? [])];
    });
  },
  *encodeLong(type, response) {
    let before = `{"result":${JSON.stringify(toJson(type, response)).slice(0, -1)},"events":[`;
    for (const events of response.runs()) {
      const texts = events.map((event) => JSON.stringify(toJson(type.fields['events']!.resolvedType as Type, event)));
      yield Buffer.from(before + texts.join());
      before = ',';
    }
    yield Buffer.from(']}}\n');
  },
  /** Each entry follows a comma. */
  encodePage(kvs) {
    const type = schemaOf('etcdserverpb.KV/Range').response.fields['kvs']!.resolvedType as Type;
    return Buffer.from(kvs.map((entry) => `,${JSON.stringify(toJson(type, entry))}`).join(''));
  },
};

/**
 * Reads a body as a sequence of JSON objects. A client of a streaming call may keep the body open, and need not put one
 * object on each line. Each byte is scanned once, and an object is parsed only if it is within the limits.
 */
function parser(type: Type, limit: SizeLimit): Parser {
  // Base64 adds a third.
  const bytesMax = limit.bytes * 1.5;
  let [scanned, start, depth, tokens, inString, escaped] = [0, 0, 0, 0, false, false];
  return (pending, ended) => {
    const end = Math.min(pending.length, bytesMax);
    for (let at = scanned; at < end; at++) {
      const byte = pending[at]!;
      if (depth === 0) {
        start = at;
        if (byte === open) depth = 1;
        else if (!separators.has(byte))
          throw gatewayError('InvalidArgument', 'the body must be a JSON object in UTF-8');
      } else if (escaped) escaped = false;
      else if (byte === quote) inString = !inString;
      else if (inString) escaped = byte === backslash;
      else if (byte === open || byte === bracket || byte === comma || byte === colon) {
        if (++tokens > tokensMax) throw tooManyFields(type);
        if (byte === open) depth++;
      } else if (byte === close && --depth === 0) {
        const heapBytes = tokens * tokenHeapBytes + at - start;
        [scanned, tokens] = [0, 0];
        return { message: fromJson(type, parse(pending.subarray(start, at + 1))), length: at + 1, heapBytes };
      }
    }
    scanned = pending.length;
    if (scanned > bytesMax) {
      // Clients recognize etcd's text for the limit that etcd has too.
      if (limit.name === 'requestBytes') throw etcdError('tooLarge');
      throw gatewayError('InvalidArgument', `the request is too large: above ${bytesMax} bytes (limit ${limit.name})`);
    }
    if (ended && depth > 0) throw gatewayError('InvalidArgument', 'the body ends inside a JSON object');
    return undefined;
  };
}

function parse(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString('utf8'));
  } catch {
    // The parser's message quotes the body, which may contain a password.
    throw gatewayError('InvalidArgument', 'the body is not valid JSON');
  }
}
