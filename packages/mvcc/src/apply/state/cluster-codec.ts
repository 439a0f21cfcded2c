import type { ClusterState, ConfState, MemberRecord, NodeId } from '@coterie/raft';
import { ByteReader, ByteWriter, corrupt } from '@coterie/kv/commands';

const format = 1;

/** Far above any real cluster. It bounds the decoding of corrupt bytes. */
const membersMax = 10_000;
const memberDataMax = 1024 * 1024;

/** Encodes the configuration and the member records for checkpoints and snapshots. */
export function encodeCluster({ conf, members }: ClusterState): Uint8Array {
  const out = new ByteWriter(256);
  out.u8(format);
  for (const ids of [conf.voters, conf.votersOutgoing, conf.learners, conf.learnersNext]) {
    out.uint(ids.length);
    for (const id of ids) out.uint(id);
  }
  out.u8(conf.autoLeave ? 1 : 0);
  out.uint(members.length);
  for (const { id, data } of members) {
    out.uint(id);
    out.bytes(data);
  }
  return out.finish();
}

/**
 * @returns undefined for empty bytes, from a machine that never had a cluster
 * @throws CoterieError ERR_CORRUPT
 */
export function decodeCluster(bytes: Uint8Array): ClusterState | undefined {
  if (bytes.length === 0) return undefined;
  const from = new ByteReader(bytes);
  const found = from.u8();
  if (found !== format) throw corrupt(`format ${found} of a cluster state`);
  const conf: ConfState = {
    voters: readIds(from),
    votersOutgoing: readIds(from),
    learners: readIds(from),
    learnersNext: readIds(from),
    autoLeave: from.flag(),
  };
  const members: MemberRecord[] = [];
  for (let count = from.uint(membersMax); count > 0; count--) {
    // Copied, so that the long-lived records do not retain the whole buffer.
    members.push({ id: from.uint(), data: new Uint8Array(from.bytes(memberDataMax)) });
  }
  from.end();
  return { conf, members };
}

function readIds(from: ByteReader): NodeId[] {
  const ids: NodeId[] = [];
  for (let count = from.uint(membersMax); count > 0; count--) ids.push(from.uint());
  return ids;
}
