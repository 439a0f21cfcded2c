import type { Logger } from '@coterie/kv';
import { defaultHistoryLimits, Maintenance } from '@coterie/mvcc';
import { monotonicNow, pause } from '@coterie/system';
import { LocalServer } from '@coterie/transport-ws/local';
import type { PeerEngine } from '../calls/peer-engine.js';
import type { PeerOptions } from '../options/peer-options.js';
import { ClientServer } from './client-server.js';
import { hostCalls } from '../calls/host-calls.js';
import { RecipeTotals } from '../metrics/recipe-totals.js';

/** How long the only member's open waits for overdue leases to end, and how often it checks. */
const overdueMs = { wait: 2_000, every: 5 };

/**
 * Serves the other processes of this host until the engine is closed. They have a peer's rights, because the token
 * proves that they can read the data directory.
 *
 * @throws CoterieError ERR_LISTEN, after closing the engine
 */
export async function serveLocally(engine: PeerEngine, options: PeerOptions, logger: Logger): Promise<void> {
  const clients = new ClientServer({}, logger);
  clients.open(engine, {});
  const recipes = new RecipeTotals();
  engine.readRecipes = () => recipes.read();
  const server = new LocalServer(options.name, (port) => {
    const calls = hostCalls(engine, (report) => recipes.add(port, report));
    port.on('close', () => recipes.disconnect(port));
    clients.accept(port, { name: '', address: 'local' }, calls);
  });
  try {
    await endOverdueLeases(engine, logger);
    await server.start(options.dataDir, options.cluster.id);
  } catch (error) {
    server.close();
    await engine.close();
    throw error;
  }
  // A removed member keeps the directory, so it also keeps the socket.
  void untilClosed(engine).then(() => server.close());
}

/** A script's first call must not see a lock that expired while no process hosted the peer. */
async function endOverdueLeases({ replica }: PeerEngine, logger: Logger): Promise<void> {
  if (replica === undefined) return;
  const maintenance = new Maintenance(replica, defaultHistoryLimits, logger);
  let openedMs: number | undefined;
  for (const untilMs = monotonicNow() + overdueMs.wait; monotonicNow() < untilMs;) {
    // In each round, because the members are known only once the log has been applied.
    if (replica.node.cluster.members.length > 1) return;
    openedMs ??= replica.logTimeMs();
    // First, because a renewed lease hides later ones from `nextLeaseEndMs` until this check.
    maintenance.endLeases();
    if (openedMs !== undefined && replica.machine.nextLeaseEndMs > openedMs) return;
    await pause(overdueMs.every);
  }
}

async function untilClosed(engine: PeerEngine): Promise<void> {
  const statuses = engine.statuses(null);
  while ((await statuses.next()) !== undefined);
}
