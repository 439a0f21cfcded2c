import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Writable } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import { BackupDownload } from '../src/api/backup-download.js';
import type { Call } from '../src/api/call.js';

test('a stalled download is ended, so that it does not keep the only slot', { timeout: 10_000 }, async () => {
  const backup = async (sink: Writable, { signal }: { signal: AbortSignal }) => {
    sink.write('the first bytes');
    await once(signal, 'abort');
  };
  const call = { peer: { status: () => ({}), backup }, user: {}, recorder: {} } as unknown as Call;
  const download = new BackupDownload(50);
  const sent: Promise<void>[] = [];
  const server = createServer((_, response) => void sent.push(download.send(response, call)));
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  for (let times = 0; times < 2; times++) {
    const received = fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    await expect(received.then((response) => response.text())).rejects.toThrow();
    await expect(sent[times]).resolves.toBeUndefined();
  }
});
