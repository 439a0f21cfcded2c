import type { Logger } from '@coterie/kv';
import { LocalServer } from '@coterie/transport-ws/local';
import type { PeerEngine } from '../calls/peer-engine.js';
import type { PeerOptions } from '../options/peer-options.js';
import { ClientServer } from './client-server.js';
import { hostCalls } from '../calls/host-calls.js';
import { RecipeTotals } from '../metrics/recipe-totals.js';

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
    await server.start(options.dataDir, options.cluster.id);
  } catch (error) {
    server.close();
    await engine.close();
    throw error;
  }
  // A removed member keeps the directory, so it also keeps the socket.
  void untilClosed(engine).then(() => server.close());
}

async function untilClosed(engine: PeerEngine): Promise<void> {
  const statuses = engine.statuses(null);
  while ((await statuses.next()) !== undefined);
}
