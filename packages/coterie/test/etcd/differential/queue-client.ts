import { fileURLToPath } from 'node:url';
import { Client, credentials, type ClientReadableStream, type ServiceError } from '@grpc/grpc-js';
import type * as etcd from 'etcd3';
import protobuf from 'protobufjs';

/** A response of the Lock or Election service, or its error. */
export type Answer = { readonly header: etcd.IResponseHeader } | { readonly error: string };

const proto = (name: string): string =>
  fileURLToPath(new URL(`../../../../etcd-gateway/proto/${name}.proto`, import.meta.url));
const root = new protobuf.Root().loadSync([proto('lock'), proto('election')], { keepCase: true });
root.resolveAll();

function codecOf(method: string) {
  const service = /lock$/i.test(method) ? 'v3lockpb.Lock' : 'v3electionpb.Election';
  const { resolvedRequestType: request, resolvedResponseType: response } = root.lookupService(service).methods[method]!;
  const encode = (message: object): Buffer => request!.encode(request!.fromObject(message)).finish() as Buffer;
  const decode = (bytes: Buffer): Answer => response!.toObject(response!.decode(bytes), { longs: String }) as Answer;
  return [`/${service}/${method}`, encode, decode] as const;
}

/** npm's etcd3 lacks the Lock and Election services. This client uses the gateway's .proto files, also with etcd. */
export class QueueClient {
  readonly #client: Client;

  constructor(url: string) {
    this.#client = new Client(new URL(url).host, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  }

  /** The deadline catches a call that waits although it should not. */
  start(method: string, request: object): { readonly answer: Promise<Answer>; readonly cancel: () => void } {
    let resolve!: (answer: Answer) => void;
    const answer = new Promise<Answer>((settle) => (resolve = settle));
    const done = (error: ServiceError | null, response?: Answer): void =>
      resolve(error === null ? response! : { error: `${error.code} ${error.details}` });
    const call = this.#client.makeUnaryRequest(...codecOf(method), request, { deadline: Date.now() + 30_000 }, done);
    return { answer, cancel: () => call.cancel() };
  }

  observe(request: object): ClientReadableStream<Answer> {
    const options = { deadline: Date.now() + 30_000 };
    return this.#client.makeServerStreamRequest(...codecOf('Observe'), request, options).on('error', () => undefined);
  }

  close(): void {
    this.#client.close();
  }
}
