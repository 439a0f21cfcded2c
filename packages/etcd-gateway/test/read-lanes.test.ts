import type { GatewayEngine } from '@coterie/peer/gateway';
import { expect, test } from 'vitest';
import type { Call } from '../src/call.js';
import { RangeReader } from '../src/kv/range-reader.js';
import { listLeases, timeToLive } from '../src/services/lease-service.js';

const count = { range: { start: '' }, countOnly: true } as never;
const reads: Record<string, (call: Call) => Promise<unknown>> = {
  'a lease': (call) => timeToLive({ ID: 1, keys: false }, call),
  'all leases': (call) => listLeases({}, call),
  'a count': (call) => new RangeReader({} as never).read(count, 'linearizable', { call, bytes: 0 }),
};

test.each(Object.keys(reads))('reading %s waits for the quorum before it enters its lane', async (name) => {
  const steps: string[] = [];
  const read = (request: { consistency?: string } | null): void => {
    steps.push(request?.consistency ?? 'linearizable');
    if (steps.includes('lane')) throw new Error('reached the read');
  };
  const engine = { position: read, lease: read, leases: read, range: read } as unknown as GatewayEngine;
  const fetch = (_lane: string, _bytes: number, work: (time: object) => unknown): unknown => {
    steps.push('lane');
    return work({});
  };
  const call = { engine, user: () => ({}), memory: { fetch } } as unknown as Call;
  await expect(reads[name]!(call)).rejects.toThrow('reached the read');
  expect(steps).toEqual(['linearizable', 'lane', 'serializable']);
});
