import type { VirtualTime } from '@coterie/raft/testing';
import type { Settle } from '../run-until.js';
import type { ClientHost } from './client-host.js';

/** The request for an unconditional put. */
export function putOf(key: string, value: string) {
  return { kind: 'put', key, value: Buffer.from(value), prev: false } as const;
}

/** The options of a range request that returns all entries in order. */
export const wholeRange = { limit: 0, reverse: false, keysOnly: false, countOnly: false } as const;

/** Writes a key through one process, with retries. @returns whether the write was acknowledged in time */
export function writeAt(
  { time }: { readonly time: VirtualTime },
  host: ClientHost,
  key: string,
  settle: Settle,
): Promise<boolean> {
  let done = false;
  const attempt = (): void => {
    host.engine.write(putOf(key, 'x'), { timeoutMs: 5000 }).then(
      () => (done = true),
      () => time.schedule(100, attempt),
    );
  };
  attempt();
  return settle(`a write at ${host.name}`, () => done);
}
