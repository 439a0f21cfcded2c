import { MessageChannel } from 'node:worker_threads';
import { connectEngine, serveEngine } from '@coterie/kv';
import { openPeer, type Peer, type PeerOptions } from '@coterie/peer';
import { gatewayHostOf, gatewaySurface, withGatewayHost, type GatewayEngine } from '@coterie/peer/gateway';
import {
  Client,
  credentials,
  Metadata,
  type CallOptions,
  type ChannelCredentials,
  type ClientDuplexStream,
} from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import { serveEtcd, type EtcdGateway, type EtcdOptions } from '../src/index.js';
import { schemaOf } from '../src/wire/schema.js';

/** A message in which bytes are text and integers are numbers. Zero values are missing. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- tests look into many kinds of messages
export type Message = Record<string, any>;

const byteFields = new Set(['key', 'range_end', 'value', 'keys']);

function convert(value: unknown, bytes: (value: never) => unknown, name = ''): unknown {
  if (Array.isArray(value)) return value.map((each) => convert(each, bytes, name));
  if (byteFields.has(name) && value !== true) return bytes(value as never);
  if (typeof value !== 'object' || value === null) return value;
  const fields = Object.entries(value).filter(([, field]) => field !== false && (field !== 0 || name === ''));
  return Object.fromEntries(fields.map(([key, field]) => [key, convert(field, bytes, key)]));
}

function codecOf(method: string) {
  const name = method.includes('.') ? method : `etcdserverpb.${method}`;
  const { request, response } = schemaOf(name);
  const encode = (message: Message): Buffer =>
    request.encode(request.fromObject(convert(message, (text) => Buffer.from(text)) as Message)).finish() as Buffer;
  const decode = (bytes: Buffer): Message =>
    convert(response.toObject(response.decode(bytes), { longs: Number }), String) as Message;
  return [`/${name}`, encode, decode] as const;
}

/** The client's side of a streaming call. */
export class Stream {
  readonly call: ClientDuplexStream<Message, Message>;
  readonly #responses: AsyncIterator<Message, undefined>;

  constructor(call: ClientDuplexStream<Message, Message>) {
    this.call = call.on('error', () => undefined);
    this.#responses = call[Symbol.asyncIterator]() as AsyncIterator<Message, undefined>;
  }

  async next(): Promise<Message> {
    const { value } = await this.#responses.next();
    if (value === undefined) throw new Error('the stream has ended');
    return value;
  }

  ask(request: Message): Promise<Message> {
    this.call.write(request);
    return this.next();
  }
}

/** A gRPC client with a connection of its own. */
export class EtcdClient {
  readonly metadata = new Metadata();
  readonly grpc: Client;

  constructor(port: number, tls?: ChannelCredentials) {
    const options = { 'grpc.use_local_subchannel_pool': 1, 'grpc.enable_http_proxy': 0, 'grpc.enable_retries': 0 };
    const named = tls && { 'grpc.ssl_target_name_override': 'n1' };
    this.grpc = new Client(`127.0.0.1:${port}`, tls ?? credentials.createInsecure(), { ...options, ...named });
    onTestFinished(() => this.grpc.close());
  }

  /** @param method such as `KV/Put` */
  call(method: string, request: Message = {}, options: CallOptions = {}): Promise<Message> {
    return new Promise((resolve, reject) => {
      this.grpc.makeUnaryRequest(...codecOf(method), request, this.metadata, options, (error, response) =>
        error ? reject(error) : resolve(response!),
      );
    });
  }

  stream(method = 'Watch/Watch'): Stream {
    const call = this.grpc.makeBidiStreamRequest(...codecOf(method), this.metadata);
    onTestFinished(() => call.cancel());
    return new Stream(call);
  }

  async login(name: string, password: string): Promise<this> {
    this.metadata.set('token', (await this.call('Auth/Authenticate', { name, password }))['token']);
    return this;
  }
}

export interface Served {
  readonly peer: Peer;
  readonly gateway: EtcdGateway;
  readonly client: EtcdClient;
}

/** The peer as a gateway sees it when the engine is in another thread: every engine call crosses a message port. */
function behindPort(peer: Peer): Peer {
  const host = gatewayHostOf(peer);
  const { port1, port2 } = new MessageChannel();
  serveEngine<GatewayEngine>(host.engine, port1, { surface: gatewaySurface });
  const { engine } = connectEngine<GatewayEngine>(port2, { surface: gatewaySurface });
  void peer.closed.then(() => port1.close());
  const calls = {
    ...{ members: peer.members, closed: peer.closed, status: peer.status.bind(peer), onClose: peer.onClose.bind(peer) },
    ...{ statusChanges: peer.statusChanges.bind(peer), transferLeadership: peer.transferLeadership.bind(peer) },
    ...{ ready: peer.ready.bind(peer), backup: peer.backup.bind(peer) },
  };
  return withGatewayHost(calls as Peer, { ...host, engine });
}

export async function openSolo(options: Partial<PeerOptions> = {}): Promise<Peer> {
  const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'test', solo: true }, ...options });
  onTestFinished(() => peer.close());
  return peer;
}

/** Starts a gateway on a one-member cluster, and stops both after the test. */
export async function serve(options: EtcdOptions = {}, peerOptions: Partial<PeerOptions> = {}): Promise<Served> {
  const peer = await openSolo(peerOptions);
  const gateway = await serveEtcd(behindPort(peer), { port: 0, open: peerOptions.clients === undefined, ...options });
  return { peer, gateway, client: new EtcdClient(gateway.port) };
}

/** Matches a gRPC error with one of etcd's texts. */
export const etcdStatus = (code: number, text: string): Message => ({ code, details: `etcdserver: ${text}` });
