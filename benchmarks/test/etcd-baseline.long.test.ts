import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import type { Progress } from '../src/load/worker-messages.js';
import { etcdGo, startServers, stop } from '../src/systems/etcd.js';
import { goClient } from '../src/systems/go-client.js';

describe.skipIf(lacks({ 'etcd and its Go client': etcdGo.unavailable() === undefined }))(
  'the etcd baseline',
  { timeout: 120_000 },
  () => {
    it('does not make reads pay for earlier bulk writes', async () => {
      const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
      const { all, leader } = await startServers(folder, new AbortController().signal, 1);
      const client = goClient('clients', leader.client);
      onTestFinished(async () => {
        await client.close();
        await stop(all);
        fs.rmSync(folder, { recursive: true });
      });
      const allocated = async (): Promise<number> => {
        const metrics = await (await fetch(`${leader.client}/metrics`)).text();
        return Number(/^go_memstats_alloc_bytes_total (\S+)/m.exec(metrics)?.[1]);
      };
      const gets = async (): Promise<number> => (await client.call<Progress>({ type: 'progress' })).puts;

      const data = { keys: 30_000, valueBytes: 256 };
      await client.opened;
      await client.call({ type: 'fill', fill: data });
      await client.call({ type: 'load', load: { ...data, workload: 'get', clients: 4 } });
      const [bytesBefore, getsBefore] = [await allocated(), await gets()];
      while ((await gets()) < getsBefore + 2_000) await sleep(20);
      await client.call({ type: 'unload' });
      const bytesPerGet = ((await allocated()) - bytesBefore) / ((await gets()) - getsBefore);
      // A new etcd allocates about 60 KB per get.
      expect(bytesPerGet).toBeLessThan(80_000);
    });
  },
);
