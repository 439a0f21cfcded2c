/*
 * etcd's Go client up to 3.4 opens a separate connection for each Status, Defragment or Authenticate call, and sends
 * the whole endpoint URL as `:authority`. Client 3.5.0 always sends a list of endpoints. Both are invalid (RFC 9113
 * §8.3.1). Go servers accept them, but Node resets the stream and has no option against that. So the header is replaced
 * in the connection's first request, before Node's HTTP/2 server receives the bytes. gRPC calls do not use it.
 */

export const prefaceBytes = 24;
const frameHeadBytes = 9;
const headersType = 1;
const paddedOrPriority = 0x28;
/** Node refuses a larger frame. */
const frameBytesMax = frameHeadBytes + (16 << 10);

/** Returns a filter for the chunks of one connection. It holds back only an incomplete frame head or first request. */
export function authorityRepair(): (chunk: Buffer) => Buffer {
  let held: Buffer | undefined = Buffer.of();
  let at = prefaceBytes;
  return (chunk) => {
    if (held === undefined) return chunk;
    const bytes = Buffer.concat([held, chunk]);
    while (at + frameHeadBytes <= bytes.length) {
      const end = at + frameHeadBytes + bytes.readUIntBE(at, 3);
      if (bytes[at + 3] !== headersType || end - at > frameBytesMax) at = end;
      else if (end > bytes.length) break;
      else {
        held = undefined;
        return Buffer.concat([bytes.subarray(0, at), withValidAuthority(bytes.subarray(at, end)), bytes.subarray(end)]);
      }
    }
    const passed = bytes.subarray(0, at);
    held = Buffer.from(bytes.subarray(at));
    at -= passed.length;
    return passed;
  };
}

/**
 * Replaces `:authority` in a HEADERS frame, if its fields are encoded as Go does (RFC 7541 §6.1, §6.2.1). The new value
 * is shorter, so the server's dynamic table keeps every entry that the client can refer to.
 */
function withValidAuthority(frame: Buffer): Buffer {
  const [literalAuthority, literalPaths] = [0x41, [0x44, 0x45]];
  if ((frame[4]! & paddedOrPriority) !== 0) return frame;
  for (let at = frameHeadBytes, hasPath = false; at + 1 < frame.length;) {
    const field = frame[at++]!;
    if (field > 0x80 && field < 0xff) continue;
    const length = frame[at]! & 0x7f;
    const end = at + 1 + length;
    // Only a literal with an indexed name and a one-byte length is understood.
    if (field <= 0x40 || field >= 0x7f || length === 0 || length === 0x7f || end > frame.length) break;
    if (field === literalAuthority) {
      // grpc-go sends the path first. curl and browsers do not, and a fallback handler may need their authority.
      if (!hasPath) break;
      const repaired = Buffer.concat([frame.subarray(0, at), Buffer.from('\x01a', 'latin1'), frame.subarray(end)]);
      repaired.writeUIntBE(repaired.length - frameHeadBytes, 0, 3);
      return repaired;
    }
    [at, hasPath] = [end, hasPath || literalPaths.includes(field)];
  }
  return frame;
}
