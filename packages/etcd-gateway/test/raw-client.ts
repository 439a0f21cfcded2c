import { connect, type ClientHttp2Session, type ClientHttp2Stream, type Settings } from 'node:http2';
import { onTestFinished } from 'vitest';
import { schemaOf } from '../src/wire/schema.js';

/** The types of a method's request and response. @param method such as `KV/Put` */
export function messagesOf(method: string): ReturnType<typeof schemaOf> {
  return schemaOf(`etcdserverpb.${method}`);
}

/** A gRPC message. */
export function framed(bytes: Uint8Array, compressed = 0, length = bytes.length): Buffer {
  const prefix = Buffer.of(compressed, 0, 0, 0, 0);
  prefix.writeUInt32BE(length, 1);
  return Buffer.concat([prefix, bytes]);
}

export interface RawCall {
  readonly stream: ClientHttp2Stream;
  readonly status: Promise<{ readonly code: number; readonly message: string }>;
}

/** A gRPC connection that sends any bytes, for what a client library would not do. */
export class RawClient {
  readonly session: ClientHttp2Session;

  constructor(port: number, settings: Settings = {}) {
    this.session = connect(`http://127.0.0.1:${port}`, { settings, maxSessionMemory: 100 });
    this.session.on('error', () => undefined);
    onTestFinished(() => this.session.destroy());
  }

  /** @param method such as `KV/Put` */
  open(method: string, headers: Record<string, string> = {}): RawCall {
    const fixed = { ':method': 'POST', ':path': `/etcdserverpb.${method}`, 'content-type': 'application/grpc' };
    const stream = this.session.request({ ...fixed, ...headers }).on('error', () => undefined);
    const status: RawCall['status'] = new Promise((resolve) => {
      const report = (fields: Record<string, string | undefined>): void => {
        const { 'grpc-status': code, 'grpc-message': message = '' } = fields;
        if (code !== undefined) resolve({ code: Number(code), message: decodeURIComponent(message) });
      };
      for (const event of ['response', 'trailers']) stream.on(event, report);
    });
    return { stream: stream.resume(), status };
  }

  call(method: string, body: Buffer, headers: Record<string, string> = {}): RawCall['status'] {
    const { stream, status } = this.open(method, headers);
    stream.end(body);
    return status;
  }
}
