import { freePorts } from '@coterie/examples/free-ports';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { openSharedPeer } from 'coterie';
import { scheduleBackups } from 'coterie/backups';
import { expect, test } from 'vitest';

const fresh = temporaryPaths();

test.each(['a quorum', 'closing'])('a process that starts before the others waits until %s', async (end) => {
  const ports = await freePorts(2);
  const cluster = { id: 'shop', peers: { a: `ws://127.0.0.1:${ports[0]!}`, b: `ws://127.0.0.1:${ports[1]!}` } };
  const open = (name: string, port: number) =>
    openSharedPeer({ name, dataDir: fresh(), listen: { port }, cluster, requestTimeoutMs: 3_000, logger: false });
  await using a = await open('a', ports[0]!);
  const outcome = scheduleBackups(a, { to: fresh() }).catch((error: unknown) => error);
  await expect(a.get('key', { timeoutMs: 4_000 })).rejects.toMatchObject({ retryable: true });
  if (end === 'closing') {
    await a.close();
    expect(await outcome).toMatchObject({ code: 'ERR_CLOSED' });
  } else {
    await using b = await open('b', ports[1]!);
    await b.ready({ timeoutMs: 50_000 });
    expect(await outcome).toHaveProperty('run');
  }
});
