import type { ClientHttp2Session, IncomingHttpHeaders } from 'node:http2';
import { framed, messagesOf } from '../../../etcd-gateway/test/raw-client.js';
import { hotKey, label, rowRange, type Model } from './model.js';
import { backupResult, drain, type Read, type Reads } from './reads.js';

/** A call that ended without the status OK, or a watch that was cancelled. */
export class GrpcFailure extends Error {}

interface KeyValue {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly mod_revision: number;
}

interface Response {
  readonly header: { readonly revision: number };
  readonly kvs?: readonly KeyValue[];
  readonly more?: boolean;
  readonly events?: readonly { readonly kv: KeyValue }[];
  readonly canceled?: boolean;
  readonly blob?: Buffer;
}

const labelOf = ({ key, value, mod_revision }: KeyValue): string =>
  label({ key: String(key), value, modRevision: mod_revision });

/** A gRPC library would read a whole response ahead. Here, a pause reaches the gateway through flow control. */
async function* call(session: ClientHttp2Session, method: string, message: object): AsyncGenerator<Response, void> {
  const { request, response } = messagesOf(method);
  const body = framed(request.encode(request.fromObject(message)).finish());
  let status: unknown;
  try {
    const headers = { ':method': 'POST', ':path': `/etcdserverpb.${method}`, 'content-type': 'application/grpc' };
    const stream = session.request(headers);
    for (const event of ['response', 'trailers'])
      stream.on(event, (fields: IncomingHttpHeaders) => (status = fields['grpc-status']));
    stream.end(body);
    let unread = Buffer.alloc(0);
    for await (const chunk of stream) {
      unread = Buffer.concat([unread, chunk as Buffer]);
      while (unread.length >= 5 && unread.length >= 5 + unread.readUInt32BE(1)) {
        const end = 5 + unread.readUInt32BE(1);
        yield response.toObject(response.decode(unread.subarray(5, end)), { longs: Number }) as Response;
        unread = unread.subarray(end);
      }
    }
  } catch (cause) {
    throw new GrpcFailure(String(cause), { cause });
  }
  if (status !== '0') throw new GrpcFailure(`status ${String(status)}`);
}

/** etcd's counterparts: Range in pages at one revision, a watch from the first revision, and Snapshot. */
export function gatewayReads(session: ClientHttp2Session, model: Model): Reads {
  const pages =
    (past: boolean): Read =>
    async (step) => {
      const items: string[] = [];
      const range = { key: Buffer.from(rowRange.prefix), range_end: Buffer.from('row0') };
      const request = { ...range, limit: 3, revision: past ? model.past : 0, sort_order: past ? 'DESCEND' : 'NONE' };
      for (;;) {
        // As in an iteration, only the first page needs a quorum.
        const asked = { ...request, serializable: items.length > 0 };
        const [page] = await drain(call(session, 'KV/Range', asked), () => Promise.resolve());
        const { kvs = [], more, header } = page!;
        items.push(...kvs.map(labelOf));
        if (more !== true) break;
        request.revision ||= header.revision;
        if (past) request.range_end = Buffer.from(kvs.at(-1)!.key);
        else request.key = Buffer.concat([kvs.at(-1)!.key, Buffer.of(0)]);
        await step();
      }
      if (past) items.reverse();
      return { items, expected: (revision) => [model.stateAt(past ? model.past : revision, rowRange.prefix)] };
    };
  return {
    iterate: pages(false),
    'iterate the past in reverse': pages(true),
    history: async (step) => {
      const items: string[] = [];
      const all = model.versionsOf(hotKey);
      const request = { create_request: { key: Buffer.from(hotKey), start_revision: 1 } };
      for await (const { events = [], canceled } of call(session, 'Watch/Watch', request)) {
        if (canceled === true) throw new GrpcFailure('cancelled');
        items.push(...events.map(({ kv }) => labelOf(kv)));
        if (items.at(-1) === all.at(-1)) break;
        await step();
      }
      return { items, expected: () => [all] };
    },
    backup: async (step) => {
      const blobs = (await drain(call(session, 'Maintenance/Snapshot', {}), step)).flatMap(({ blob }) => blob ?? []);
      return backupResult(blobs, model);
    },
  };
}
