// The member `c` has a thin link, and the leader writes far more than that carries.
import { expect, onTestFinished, test } from 'vitest';
import { openSharedPeer } from '../../src/index.js';
import { openStateMachine } from '../../src/state-machine.js';
import { failure, temporaryFolder } from '../thread/threaded.js';
import { cluster, eventually, openCluster, openMember, urlOf } from './shaped-cluster.js';
import { ShapedNetwork } from './shaped-network.js';

const listed = { ...cluster, peers: { a: urlOf('a'), b: urlOf('b'), c: urlOf('c') } };
const value = 'v'.repeat(200_000);
const namesLag = /'c' lags behind the leader.*limits\.lagBytes/;
const thinNetwork = () => new ShapedNetwork(1, (host) => (host === 'c' ? 8 : 400));
const placeOf = (network: ShapedNetwork, name: string) =>
  ({
    name,
    dataDir: temporaryFolder(),
    listen: { streams: network.at(name) },
    cluster: listed,
    logger: false,
  }) as const;

test('the errors of a lagging member report its lag, also through a shared peer', async () => {
  const network = thinNetwork();
  const a = await openMember(network, 'a', { cluster: listed, leaderPriority: 1 });
  await openMember(network, 'b', { cluster: listed });
  const shared = await openSharedPeer({ ...placeOf(network, 'c'), closeTimeoutMs: 500 });
  onTestFinished(() => shared.close());
  await eventually(() => expect(shared.peer?.status().leader).toBe('a'));
  const handles = [shared, shared.peer!];
  for (const kv of handles) await kv.put('k', 'v');

  await Promise.all(Array.from({ length: 200 }, (_, n) => a.put(`doc/${n}`, value)));
  await eventually(() => expect(shared.peer!.status().catchingUp).toBeDefined());
  const brief = { timeoutMs: 500 };
  for (const kv of handles) {
    // The first put fills the window, so the second one times out in the queue.
    const calls = [kv.get('k', brief), kv.put('k', value, brief), kv.put('k', 'v', brief)];
    const errors = await Promise.all(calls.map(failure));
    expect(errors.map(({ code }) => code)).toEqual(['ERR_TIMEOUT', 'ERR_TIMEOUT', 'ERR_OVERLOADED']);
    for (const { message } of errors) expect(message).toMatch(namesLag);
  }
});

test("a member's errors report its lag after a short burst, before it has received the new commit index", async () => {
  const { a, c } = await openCluster(thinNetwork(), ['a', 'b', 'c']);
  await c!.put('k', 'v');
  await Promise.all(Array.from({ length: 18 }, (_, n) => a!.put(`doc/${n}`, value)));
  expect((await failure(c!.get('k', { timeoutMs: 100 }))).message).toMatch(namesLag);
});

/** Resolves with `c`, and with how many of the commands it lacks once `a` has applied them. */
async function loadMachines(commands: number, limits: object) {
  const network = thinNetwork();
  const applied = { a: 0, b: 0, c: 0 };
  async function open(name: keyof typeof applied, options: object) {
    const functions = { apply: () => applied[name]++, snapshot: () => '', restore: () => undefined };
    const machine = await openStateMachine({ ...placeOf(network, name), ...functions, limits, ...options });
    onTestFinished(() => machine.close());
    return machine;
  }
  const neverLeads = { electionTimeoutMs: 10_000, requestTimeoutMs: 1_000 };
  const [a, , c] = await Promise.all([open('a', {}), open('b', {}), open('c', neverLeads)]);
  await eventually(() => c.read());
  for (let n = 0; n < commands; n += 5) await Promise.all(Array.from({ length: 5 }, () => a.propose(value)));
  return { c, lacking: commands - applied.c };
}

test('a state machine does not wait for a slow member, whose errors report its lag', async () => {
  const { c, lacking } = await loadMachines(150, {});
  expect(lacking).toBeGreaterThan(20);
  await eventually(async () => expect((await failure(c.read())).message).toMatch(namesLag));
});

test("with lagBytes, a state machine throttles commands to limit a slow member's lag", async () => {
  expect((await loadMachines(40, { lagBytes: 256 * 1024 })).lacking).toBeLessThan(20);
});
