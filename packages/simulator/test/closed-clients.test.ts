import { describe, expect, it } from 'vitest';
import { ClientHistory } from '../src/clients/client-history.js';
import { SimClient } from '../src/clients/sim-clients.js';
import { runUntil } from '../src/run-until.js';
import { drawParameters } from '../src/sim-swarm.js';
import { SimWorld } from '../src/sim-world.js';

/** A remote client whose read stays open, because no member runs. */
function clientWithOpenRead() {
  const world = new SimWorld(1, { ...drawParameters(1, {}), remotes: 1 });
  const history = new ClientHistory();
  const host = world.remotes.alive[0]!;
  const read = new SimClient(world, history, 'c0', 1).get(host);
  const run = (condition: () => boolean, ms: number) => runUntil(world, condition, ms);
  return { world, history, host, read, run };
}

describe('the check for ERR_CLOSED', () => {
  it('accepts it from a client that the end of the run closes', async () => {
    const { world, history, read, run } = clientWithOpenRead();
    await world.remotes.finish((host) => history.open(host), run);
    await read;
    expect(world.problems).toEqual([]);
  });

  it('reports it from a client that closes by itself', async () => {
    const { world, history, host, read, run } = clientWithOpenRead();
    void host.engine.close(1000);
    await run(() => history.open(host) === 0, 5000);
    await read;
    expect(world.problems).toEqual([expect.stringContaining('closed: a read at r0 fails')]);
  });
});
