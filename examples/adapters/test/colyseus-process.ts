import { setTimeout as sleep } from 'node:timers/promises';
import { Room, Server, matchMaker, type Client, type Presence } from '@colyseus/core';
import { WebSocketTransport } from '@colyseus/ws-transport';
import { freePort } from '@coterie/examples/free-ports';
import type { Peer } from 'coterie';
import { CoterieDriver, CoteriePresence } from '../colyseus.js';
import { serve } from './cluster.js';

export type Calls = Awaited<ReturnType<typeof start>>;

class Chat extends Room {
  override onCreate(): void {
    this.onMessage('say', (_: Client, text: string) => {
      // The room's own presence is derived from the server's.
      void this.presence.set('last', text);
      void this.presence.publish('said', text);
    });
    void this.presence.subscribe('said', () => {
      void (this.presence.get('last') as Promise<string>).then((text) => this.broadcast('said', text));
    });
  }
}

class Game extends Room {
  override maxClients = 4;
  override seatReservationTimeout = 600;
}

async function start(kv: Peer) {
  const presence = new CoteriePresence(kv);
  const driver = new CoterieDriver(kv);
  const findOne = driver.findOne.bind(driver);
  let readDelayMs = 0;
  driver.findOne = (...args) => sleep(readDelayMs).then(() => findOne(...args));
  const port = await freePort();
  const publicAddress = `127.0.0.1:${port}`;
  const server = new Server({ presence, driver, publicAddress, transport: new WebSocketTransport(), greet: false });
  server.define('chat', Chat).filterBy(['topic']);
  server.define('game', Game);
  await server.listen(port, '127.0.0.1');
  return {
    url: () => `ws://${publicAddress}`,
    processId: () => matchMaker.processId,
    createHere: (name: string, options: object) => matchMaker.handleCreateRoom(name, options),
    reserve: async (name: string) => (await matchMaker.joinOrCreate(name)).roomId,
    delayReads: (ms: number) => void (readDelayMs = ms),
    query: (...args: Parameters<CoterieDriver['query']>) => driver.query(...args),
    insert: (...args: Parameters<CoterieDriver['insert']>) => driver.insert(...args),
    /** Starts the commands together, as a pipeline of Redis does. */
    presence: (...commands: [keyof Presence, ...unknown[]][]) =>
      Promise.all(commands.map(([name, ...args]) => Reflect.apply(presence[name], presence, args) as unknown)),
  };
}

await serve(start);
