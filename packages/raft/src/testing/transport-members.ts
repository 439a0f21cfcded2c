import assert from 'node:assert/strict';
import { heard, settles, TransportEnd, until, type TransportEnds } from './transport-ends.js';

/** The largest request and response that a transport must carry. */
const requestBytesMax = 512 << 10;

export async function reachesAddedPeers(ends: TransportEnds): Promise<void> {
  const [a, b] = await ends.pair();
  const c = await ends.open();
  a.transport.setPeers([b.self, c.self]);
  c.transport.setPeers([a.self]);
  await heard(a, c);
  await heard(c, a);
  await heard(a, b);
}

export async function followsMovedPeers(ends: TransportEnds): Promise<void> {
  const [a, b] = await ends.pair();
  const { address } = await ends.absent();
  await b.transport.close();
  const moved = await ends.make({ ...b.self, address });
  await moved.transport.start(moved.handler);
  moved.transport.setPeers([a.self]);
  a.transport.setPeers([moved.self]);
  await heard(a, moved);
  await heard(moved, a);
}

/** Passes for a transport without `request`, which serves only static lists. */
export async function answersRequests(ends: TransportEnds): Promise<void> {
  const [a, b] = [await ends.open(), await ends.open()];
  if (a.transport.request === undefined) return;
  const { signal } = new AbortController();
  const ask = (address: string, bytes: Uint8Array): Promise<Uint8Array> =>
    settles('a request ends', a.transport.request!({ address }, bytes, { signal }));
  for (const length of [1, requestBytesMax]) {
    const bytes = Uint8Array.from({ length }, (_, at) => at % 251);
    const expected = bytes.toReversed();
    assert.ok(Buffer.from(await ask(b.self.address, bytes)).equals(expected), `the response has ${length} bytes`);
  }
  assert.deepEqual(
    b.callers.map(({ name }) => name),
    [a.self.name, a.self.name],
  );
  const fails = (address: string, opts = { signal }): Promise<void> =>
    settles('a request ends', assert.rejects(a.transport.request!({ address }, Uint8Array.of(1), opts)));
  await fails((await ends.absent()).address);
  await fails(b.self.address, { signal: AbortSignal.abort() });
}

export async function changesItsId(ends: TransportEnds): Promise<void> {
  const [a, b] = await ends.pair();
  assert.equal(b.transport.setSelf === undefined, b.transport.request === undefined, 'setSelf comes with request');
  if (b.transport.setSelf === undefined) return;
  const renamed = new TransportEnd({ ...b.self, id: (await ends.absent()).id }, b.transport);
  b.transport.setSelf(renamed.self);
  a.transport.setPeers([renamed.self]);
  await heard(renamed, a);
  await until('bytes arrive under the new id', () => {
    a.transport.sendBytes(renamed.self.id, Uint8Array.of(1));
    return b.bytes.length > 0;
  });
}
