import type { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import type {
  ConnectionInjector,
  Metadata,
  sendUnaryData,
  Server,
  ServerDuplexStream,
  ServerUnaryCall,
} from '@grpc/grpc-js';
import { grpc } from '#grpc';
import type { Connection } from '../call.js';
import type { EtcdLimits } from '../options.js';
import type { Route } from '../services/routes.js';
import { unimplementedCalls } from '../services/unimplemented.js';
import { schemaOf } from '../wire/schema.js';
import type { StatusError } from '../wire/status.js';
import type { CallHead, Dispatcher } from './dispatcher.js';
import { Outbox } from './outbox.js';

type Duplex = ServerDuplexStream<unknown, object>;

const grpcStatus = ({ code, message }: StatusError): object => ({ code, details: message });
const unchanged = (bytes: Buffer): Buffer => bytes;

/** Serves gRPC on connections that the listener has accepted. */
export class GrpcTransport {
  readonly #server: Server;
  readonly #injector: ConnectionInjector;
  readonly #dispatcher: Dispatcher;
  /** By remote address and port, which is all that the library tells a call about its connection. */
  readonly #connections = new Map<string, { readonly socket: Socket; readonly connection: Connection }>();

  constructor(routes: readonly Route[], dispatcher: Dispatcher, limits: EtcdLimits) {
    const { Server, ServerCredentials } = grpc();
    this.#dispatcher = dispatcher;
    this.#server = new Server({
      'grpc.enable_channelz': 0,
      'grpc.max_receive_message_length': limits.requestBytes,
      'grpc.max_concurrent_streams': limits.streams,
    });
    for (const route of routes) this.#register(route);
    for (const { name, error } of unimplementedCalls()) {
      const refuse = (call: Duplex): void => void call.emit('error', grpcStatus(error));
      this.#server.register(`/${name}`, refuse, unchanged, unchanged, 'bidi');
    }
    // The listener has already terminated TLS.
    this.#injector = this.#server.createConnectionInjector(ServerCredentials.createInsecure());
  }

  accept(socket: Socket, connection: Connection): void {
    const address = `${socket.remoteAddress ?? ''}:${socket.remotePort ?? ''}`;
    // One remote port can be connected to two local addresses. Their calls must not share an identity.
    if (socket.remotePort === undefined || this.#connections.get(address)?.socket.destroyed === false) {
      socket.destroy();
      return;
    }
    this.#connections.set(address, { socket, connection });
    socket.once('close', () => {
      if (this.#connections.get(address)?.socket === socket) this.#connections.delete(address);
    });
    this.#injector.injectConnection(socket);
  }

  /** Tells clients to go away. Each connection closes when its calls have ended. */
  close(): void {
    this.#injector.destroy();
  }

  #register(route: Route): void {
    const { request, response } = schemaOf(route.name);
    const encode = (message: object): Buffer => response.encode(message).finish() as Buffer;
    const decode = (bytes: Buffer): unknown => request.decode(bytes);
    const path = `/${route.name}`;
    if ('unary' in route) {
      const serve = (call: ServerUnaryCall<unknown, object>, respond: sendUnaryData<object>): void => {
        this.#dispatcher.unary(route.unary, call.request, this.#headOf(call)).then(
          (message) => respond(null, message),
          (error: unknown) => respond(grpcStatus(error as StatusError)),
        );
      };
      this.#server.register(path, serve, encode, decode, 'unary');
    } else {
      // On the wire, a call that streams only responses is a bidirectional one with a single request.
      this.#server.register(path, (call: Duplex) => void this.#stream(route.stream, call), encode, decode, 'bidi');
    }
  }

  async #stream(run: Parameters<Dispatcher['stream']>[0], call: Duplex): Promise<void> {
    const ends = {
      requests: call.iterator({ destroyOnReturn: false }),
      outbox: new Outbox(call, (response) => response),
    };
    const error = await this.#dispatcher.stream(run, ends, this.#headOf(call));
    if (call.cancelled) return;
    if (error === undefined) call.end();
    else call.emit('error', grpcStatus(error));
  }

  #headOf(call: EventEmitter & { readonly metadata: Metadata; getPeer(): string }): CallHead {
    const header = (name: string): string | undefined => call.metadata.get(name)[0] as string | undefined;
    return {
      // A call can outlive its connection.
      connection: this.#connections.get(call.getPeer())?.connection ?? { certificate: undefined, watches: 0 },
      token: header('token') ?? header('authorization'),
      origin: header('origin'),
      requiresLeader: header('hasleader') === 'true',
      onGone: (listener) => void call.once('cancelled', listener),
    };
  }
}
