/*
 * etcd's Go client up to 3.4 opens a separate connection for each Status, Defragment or Authenticate call, and sends
 * the whole endpoint URL as `:authority`. That is invalid (RFC 9113 §8.3.1). Go servers accept it, but Node resets the
 * stream and has no option against that. So the header is replaced in the connection's first request, before Node's
 * HTTP/2 server receives the bytes. The gateway does not use it.
 *
 * A Go client sends no request until it has the server's SETTINGS frame. The listener therefore sends one
 * itself, and removes the client's acknowledgement, which Node's server would not expect.
 */

const prefaceBytes = 24;
const frameHeadBytes = 9;
const frameTypes = { headers: 1, settings: 4, windowUpdate: 8 } as const;
const flags = { ack: 0x01, paddedOrPriority: 0x28 } as const;

const emptySettings = Buffer.of(0, 0, 0, frameTypes.settings, 0, 0, 0, 0, 0);

/** The concurrent streams that clients expect at least (RFC 9113 §6.5.2). */
export const streamsMin = 100;
/** Limits the streams until the server's own settings arrive. Go would otherwise open more than the server accepts. */
export const firstSettings = Buffer.of(0, 0, 6, frameTypes.settings, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, streamsMin);

/** How many bytes of an HTTP/2 connection `startsLikeGo` needs. */
export const openingBytes = prefaceBytes + frameHeadBytes;

/** Go clients open with an empty SETTINGS frame. Any other client that does so is unharmed by the repair. */
export function startsLikeGo(head: Buffer): boolean {
  return head.subarray(prefaceBytes, openingBytes).equals(emptySettings);
}

/**
 * Returns the connection's bytes for Node's server, or undefined if more are needed.
 *
 * @param idle stops waiting for a request
 */
export function repairOpening(head: Buffer, idle: boolean): Buffer | undefined {
  // This runs for every chunk until it succeeds, so it only notes where the two frames are.
  const edits: { readonly at: number; readonly end: number; readonly edit: (frame: Buffer) => Buffer }[] = [];
  let [at, acknowledged, active] = [prefaceBytes, false, false];
  while (at + frameHeadBytes <= head.length && !(acknowledged && active)) {
    const end = at + frameHeadBytes + head.readUIntBE(at, 3);
    if (end > head.length) break;
    const type = head[at + 3];
    if (type === frameTypes.settings && head[at + 4] === flags.ack && !acknowledged) {
      acknowledged = true;
      edits.push({ at, end, edit: () => Buffer.of() });
    } else if (type === frameTypes.headers && !active) edits.push({ at, end, edit: withValidAuthority });
    active ||= type !== frameTypes.settings && type !== frameTypes.windowUpdate;
    at = end;
  }
  if (!acknowledged || !(active || idle)) return undefined;
  return edits.reduceRight(
    (bytes, { at: start, end, edit }) =>
      Buffer.concat([bytes.subarray(0, start), edit(bytes.subarray(start, end)), bytes.subarray(end)]),
    head,
  );
}

/**
 * Replaces `:authority` in a HEADERS frame, if its fields are encoded as Go does (RFC 7541 §6.1, §6.2.1). The new value
 * is shorter, so the server's dynamic table keeps every entry that the client can refer to.
 */
function withValidAuthority(frame: Buffer): Buffer {
  const literalAuthority = 0x41;
  if ((frame[4]! & flags.paddedOrPriority) !== 0) return frame;
  for (let at = frameHeadBytes; at + 1 < frame.length;) {
    const field = frame[at++]!;
    if (field > 0x80 && field < 0xff) continue;
    const length = frame[at]! & 0x7f;
    const end = at + 1 + length;
    // Only a literal with an indexed name and a one-byte length is understood.
    if (field <= 0x40 || field >= 0x7f || length === 0 || length === 0x7f || end > frame.length) break;
    if (field === literalAuthority) {
      const repaired = Buffer.concat([frame.subarray(0, at), Buffer.from('\x01a', 'latin1'), frame.subarray(end)]);
      repaired.writeUIntBE(repaired.length - frameHeadBytes, 0, 3);
      return repaired;
    }
    at = end;
  }
  return frame;
}
