import { gzipSync } from 'node:zlib';
import { CoterieError } from '@coterie/errors';
import { fuzzSuite, type FuzzTarget } from '@coterie/raft/testing';
import type { Type } from 'protobufjs';
import { expect, test } from 'vitest';
import { Budget } from '../../src/budget/budget.js';
import { planOf } from '../../src/kv/txn-plan.js';
import { Inbox } from '../../src/server/inbox.js';
import type { Codec } from '../../src/wire/codec.js';
import { grpcCodec } from '../../src/wire/grpc-codec.js';
import { jsonCodec } from '../../src/wire/json-codec.js';
import { fromJson } from '../../src/wire/json-mapping.js';
import type { TxnRequest } from '../../src/wire/messages.js';
import { schemaOf } from '../../src/wire/schema.js';
import { StatusError } from '../../src/wire/status.js';
import { framed } from '../raw-client.js';

/** Set by `npm run fuzz`. */
const inputs = Number(process.env['COTERIE_FUZZ_INPUTS'] ?? 2_000);
const seed = Number(process.env['COTERIE_FUZZ_SEED'] ?? Date.now() % 1_000_000_000);

const range = { key: 'YQ==', range_end: 'Yg==' };
const put = { request_put: { key: 'YQ==', value: 'dmFsdWU=', lease: '9000000000000000001', prevKv: true } };
const requests = {
  'KV/Txn': [
    { compare: [{ ...range, target: 'MOD', result: 1, mod_revision: -7 }], success: [put] },
    { failure: [{ request_txn: { success: [{ request_range: { ...range, limit: 3, sort_order: 'DESCEND' } }] } }] },
    { success: [{ request_delete_range: range }], unknown: ['}\\"', { a: null }] },
  ],
  'Watch/Watch': [{ create_request: { ...range, filters: ['NOPUT', 1] } }, { progress_request: {} }],
  'Cluster/MemberUpdate': [{ ID: '18446744073709551615', peerURLs: ['http://é:1'] }],
};

/** The requests in a body that arrives in chunks of one size, and the error that ends them. */
async function read(codec: Codec, type: Type, body: Uint8Array, chunkBytes: number) {
  const memory = new Budget(1 << 30).open({}, { heldBytes: 0 }, () => undefined);
  const inbox = new Inbox(codec.parser(type, { bytes: 1_000, name: 'requestBytes' }), memory);
  const messages: object[] = [];
  const reading = (async () => {
    for await (const message of inbox) {
      messages.push(message);
      if (type.name === 'TxnRequest') planOf(message as TxnRequest);
    }
  })().catch((error: unknown) => error);
  for (let at = 0; at < body.length; at += chunkBytes) {
    inbox.push(Buffer.from(body.subarray(at, at + chunkBytes)));
    await memory.turn();
  }
  inbox.end();
  const error = await reading;
  return { error, encoded: messages.map((message) => Buffer.from(type.encode(message).finish()).toString('hex')) };
}

function target(name: string, codec: Codec, type: Type, messages: readonly Buffer[]): FuzzTarget {
  const check = async (input: Uint8Array): Promise<void> => {
    const whole = await read(codec, type, input, input.length);
    expect(await read(codec, type, input, 1 + (input.length % 13))).toEqual(whole);
    if (whole.error === undefined) return;
    expect(whole.error).toBeInstanceOf(StatusError);
    throw new CoterieError('ERR_PROTOCOL', { message: 'refused' });
  };
  return { name, share: 1, samples: [...messages, Buffer.concat(messages)], check };
}

const targets = Object.entries(requests).flatMap(([name, samples]: [string, readonly object[]]) => {
  const type = schemaOf(`etcdserverpb.${name}`).request;
  const texts = samples.map((json) => Buffer.from(JSON.stringify(json)));
  const encoded = samples.map((json) => type.encode(fromJson(type, json)).finish());
  const frames = encoded.flatMap((bytes) => [framed(bytes), framed(gzipSync(bytes), 1)]);
  return [target(`${name} as JSON`, jsonCodec, type, texts), target(`${name} as gRPC`, grpcCodec, type, frames)];
});

test.each(fuzzSuite(targets, inputs, seed))(
  '$name is parsed or refused, with the same result for any chunk boundaries',
  { timeout: 3_600_000 },
  async ({ run }) => console.info(await run()),
);
