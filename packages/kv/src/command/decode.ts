import { replicatedLimits, revisionMax } from '../limits.js';
import { ByteReader, corrupt } from './byte-reader.js';
import { type Command, commandFormat, commandTag, nonceLength, sequencedHeadBytes } from './command.js';
import { readHandles } from './lease-codec.js';
import { readRequest } from './request-codec.js';

/**
 * Decodes a command. Its values are views of the input.
 *
 * @throws CoterieError ERR_CORRUPT, the only error for any input
 */
export function decodeCommand(bytes: Uint8Array): Command {
  const from = new ByteReader(bytes);
  const format = from.u8();
  if (format !== commandFormat) throw corrupt(`format ${format} of a command`);
  const command = readBody(from, from.u8());
  from.end();
  return command;
}

function readBody(from: ByteReader, tag: number): Command {
  switch (tag) {
    case commandTag.write: {
      const session = from.u48();
      const sequence = readSequence(from);
      const ackedBelow = from.u48();
      return { kind: 'write', session, sequence, ackedBelow, request: readRequest(from) };
    }
    case commandTag.skip:
    case commandTag.closeSession: {
      const kind = tag === commandTag.skip ? 'skip' : 'closeSession';
      const session = from.u48();
      const sequence = readSequence(from);
      return { kind, session, sequence, ackedBelow: from.u48() };
    }
    case commandTag.touch: {
      const session = from.u48();
      return { kind: 'touch', session, ackedBelow: from.u48() };
    }
    case commandTag.endSession:
      return { kind: 'endSession', session: from.u48() };
    case commandTag.expireLeases:
      return { kind: 'expireLeases', leases: readHandles(from, replicatedLimits.expiriesPerEntry) };
    case commandTag.raiseRevision:
      return { kind: 'raiseRevision', by: from.uint(revisionMax) };
    case commandTag.openSession: {
      const nonce = from.text(nonceLength);
      if (nonce.length !== nonceLength) throw corrupt('a nonce is too short');
      return { kind: 'openSession', nonce };
    }
    default:
      throw corrupt(`unknown command ${tag}`);
  }
}

/**
 * Decodes only the header of a write, for one whose request is unreadable.
 *
 * Such a command, from a newer version or a faulty encoder, must still consume its sequence number. Otherwise its
 * session would wait for that number forever.
 */
export function decodeSequencedHead(
  bytes: Uint8Array,
): { session: number; sequence: number; ackedBelow: number } | undefined {
  if (bytes.length < sequencedHeadBytes || bytes[0] !== commandFormat || bytes[1] !== commandTag.write)
    return undefined;
  const from = new ByteReader(bytes.subarray(2, sequencedHeadBytes));
  const head = { session: from.u48(), sequence: from.u48(), ackedBelow: from.u48() };
  return head.sequence === 0 ? undefined : head;
}

function readSequence(from: ByteReader): number {
  const sequence = from.u48();
  if (sequence === 0) throw corrupt('sequences begin at 1');
  return sequence;
}
