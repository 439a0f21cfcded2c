import type { SimWorld } from '../sim-world.js';
import type { ClientHistory } from './client-history.js';
import { SimClient } from './sim-clients.js';

/** How long a client waits for a response before it may move on. The call stays open. */
const pollMs = 500;

/** Runs the clients until the faults stop, each with its own random source and pace. */
export function startClients(world: SimWorld, history: ClientHistory, seed: number): void {
  const { clients, simulatedMs } = world.parameters;
  for (let i = 0; i < clients; i++)
    keepActing(world, new SimClient(world, history, `c${i}`, seed * 31 + i), simulatedMs);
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
