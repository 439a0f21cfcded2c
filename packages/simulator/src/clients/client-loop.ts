import { SeededRandom } from '@coterie/raft/testing';
import type { SimWorld } from '../sim-world.js';
import type { ClientHistory } from './client-history.js';
import { SimClient } from './sim-clients.js';

/** How long a client waits for a response before it may move on. The call stays open. */
const pollMs = 500;

/** Runs the clients until the faults stop, each with its own random source and pace. */
export function startClients(world: SimWorld, history: ClientHistory, seed: number): void {
  const { clients, simulatedMs } = world.parameters;
  for (let i = 0; i < clients; i++)
    keepActing(world, createClient(world, history, `c${i}`, seed * 31 + i), simulatedMs);
}

/** A client whose calls go into the history. In a world with remote clients, it may abort writes. */
export function createClient(world: SimWorld, history: ClientHistory, name: string, seed: number): SimClient {
  const aborts = new SeededRandom(Math.imul(seed, 0x27d4eb2f) ^ 0xab07);
  const abortShare = world.parameters.remotes === 0 ? 0 : aborts.pick([0, 0.05, 0.3]);
  return new SimClient(name, new SeededRandom(seed), {
    history,
    compactBelow: () => world.recorder.log.next - 1,
    report: (problem) => world.report(problem),
    refusedForSpace: (error) => {
      if ('limit' in error) world.counts.add('refused by a quota');
    },
    abortSignal: (host) => {
      if (!aborts.chance(abortShare)) return undefined;
      const abort = new AbortController();
      // A reason saves the stack trace of the default one.
      const giveUp = (): void => abort.abort('given up');
      world.time.schedule(aborts.next() * aborts.pick([2, 50, 2000]), () => host.process.run(giveUp));
      return abort.signal;
    },
  });
}

function keepActing(world: SimWorld, client: SimClient, untilMs: number): void {
  const pace = Math.ceil(world.parameters.paceMs * (0.5 + world.random.next() / 2));
  const again = (): void => world.time.schedule(1 + world.random.nextInt(2 * pace), act);
  const act = (): void => {
    if (world.time.now >= untilMs) return;
    const { clientHosts } = world;
    if (clientHosts.length === 0) {
      again();
      return;
    }
    const member = world.random.pick(clientHosts);
    let waiting = true;
    const next = (): void => {
      if (!waiting) return;
      waiting = false;
      again();
    };
    // A call in a process that dies never settles, so the client moves to another process. Sometimes it also moves on
    // while a call is still pending.
    const poll = (): void => {
      if (member.dead || world.random.chance(0.2)) next();
      else if (waiting) world.time.schedule(pollMs, poll);
    };
    world.time.schedule(pollMs, poll);
    client.act(member).then(next, (error: unknown) => world.report(`client: it saw ${String(error)}`));
  };
  again();
}
