/** The examples of the test kit, as a test file without its first lines, which define `test` and `fakeTimers`. */
const examples = `
import assert from 'node:assert/strict';
import { createCron, createLocks } from 'coterie';
import { createTestCluster } from 'coterie/testing';

const example = (name, run) =>
  test(name, async () => {
    fakeTimers();
    const cluster = await createTestCluster({ size: 3, now: new Date('2030-01-01T00:00Z') });
    try {
      await run(cluster);
    } finally {
      await cluster.close();
    }
  });

example('a key expires', async ({ peers: [a, b], advance }) => {
  await a.put('code', '1234', { ttlMs: 60_000 });
  await advance(59_000);
  assert.equal((await b.get('code')).value, '1234');
  await advance(2_000);
  assert.equal(await b.get('code'), undefined);
});

example('a cron job fires', async ({ peers, advance }) => {
  let runs = 0;
  for (const peer of peers) await createCron(peer).schedule('report', '0 3 * * *', () => runs++, { tz: 'UTC' });
  await advance(86_400_000);
  assert.equal(runs, 1);
});

example('a lock is lost', async ({ peers: [a, b], advance, isolate, heal, crash, restart }) => {
  const lock = await createLocks(a).mutex('m').acquire();
  await assert.rejects(createLocks(b).mutex('m').acquire({ timeoutMs: 20 }), { code: 'ERR_TIMEOUT' });
  isolate('a');
  await advance(15_000);
  assert.ok(lock.signal.aborted);
  await createLocks(b).mutex('m').run(({ kv }) => kv.put('k', 'v'));
  heal();
  await crash('b');
  assert.equal((await (await restart('b')).get('k')).value, 'v');
});
`;

const runners = {
  node: {
    head: "import { test, mock } from 'node:test';",
    fake: 'mock.timers.reset(), mock.timers.enable()',
    args: ['--test'],
  },
  vitest: {
    head: "import { test, vi } from 'vitest';",
    fake: 'vi.useFakeTimers()',
    args: ['node_modules/vitest/vitest.mjs', 'run', '--testTimeout=60000'],
  },
  jest: {
    head: "import { test, jest } from '@jest/globals';",
    fake: 'jest.useFakeTimers()',
    args: ['--experimental-vm-modules', 'node_modules/jest/bin/jest.js', '--config=jest.json', '--testTimeout=60000'],
  },
};

/**
 * Runs the examples in each test runner: with real timers, with fake ones, and with fake ones that were installed
 * before Coterie was loaded.
 *
 * @param {Pick<import('./folder.mjs').Folder, 'write' | 'run'>} folder has coterie, jest and vitest installed
 * @param {string} node
 */
export function testRunners(folder, node) {
  folder.write('jest.json', JSON.stringify({ transform: {}, testMatch: ['**/*.test.mjs'] }));
  for (const [name, { head, fake, args }] of Object.entries(runners)) {
    folder.write(`${name}-early.mjs`, `${head}\n${fake};`);
    const firstLines = {
      real: `${head}\nconst fakeTimers = () => {};`,
      fake: `${head}\nconst fakeTimers = () => (${fake});`,
      early: `import './${name}-early.mjs';\n${head}\nconst fakeTimers = () => {};`,
    };
    for (const [timers, lines] of Object.entries(firstLines)) {
      // Those replace the timers of Node.js itself, which a call's timeout needs.
      if (name === 'node' && timers === 'early') continue;
      folder.write(`${name}-${timers}.test.mjs`, lines + examples);
      folder.run(node, ...args, `${name}-${timers}.test.mjs`);
    }
  }
  return 'the test kit works in node:test, vitest and jest, with and without fake timers';
}
