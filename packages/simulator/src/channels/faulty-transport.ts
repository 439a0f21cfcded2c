import type { NodeId, Transport, TransportHandler, TransportPeer } from '@coterie/raft';
import { ShapedTransport } from '../capacities/shaped-transport.js';
import { through } from '../through.js';
import type { HostProcess } from './host.js';
import type { WorldParts } from './world-parts.js';

/** A member's transport: connections that share their machines' bandwidth, with the world's faults at the receiver. */
export function faultyTransport(world: WorldParts, owner: HostProcess): Transport {
  const { time, links } = world;
  const { process, host } = owner;
  const shaped = new ShapedTransport(world, host.machine);
  const refusing = new Set<NodeId>();
  let peers = new Map<NodeId, TransportPeer>();
  let handler: TransportHandler;

  const arrive = (from: NodeId, deliver: () => void): void => {
    const run = (): void => process.run(() => (peers.has(from) ? deliver() : undefined));
    for (const delayMs of links.copies(peers.get(from)?.name ?? '', host.name)) {
      if (delayMs === 0) run();
      else time.schedule(delayMs, run);
    }
  };
  const receiver: Partial<TransportHandler> = {
    onMessages: (from, messages) => {
      if (links.deaf !== host.name) arrive(from, () => handler.onMessages(from, messages));
    },
    onBytes: (from, bytes) => arrive(from, () => handler.onBytes(from, new Uint8Array(bytes))),
    onArriving: (from) => {
      const name = peers.get(from)?.name;
      if (name !== undefined && !links.isCut(name, host.name)) process.run(() => handler.onArriving?.(from));
    },
  };
  /** A machine without a process refuses the connection. */
  const dial = (to: NodeId): boolean => {
    const peer = peers.get(to);
    if (peer === undefined || owner.dead) return false;
    if (world.listeners.has(peer.address)) return true;
    if (refusing.has(to) || !links.connects(host.name, peer.name)) return false;
    refusing.add(to);
    time.schedule(world.drawn.roundTripMs, () => {
      refusing.delete(to);
      process.run(() => (peers.has(to) ? handler.onUnreachable(to, 'refused') : undefined));
    });
    return false;
  };

  return through<Transport>(shaped, {
    start: (given) => shaped.start(through((handler = given), receiver)),
    setPeers: (given) => {
      peers = new Map(given.map((peer) => [peer.id, peer]));
      shaped.setPeers(given);
    },
    send: (to, messages) => (dial(to) ? shaped.send(to, messages) : undefined),
    sendBytes: (to, bytes) => {
      world.usage.sent(bytes);
      if (dial(to)) shaped.sendBytes(to, bytes);
    },
    request: async (to, bytes) => {
      const other = world.hostAt(to.address);
      const answers = other?.running?.process.paused === false && links.connects(host.name, other.name);
      if (answers) return shaped.request(to, bytes);
      await world.sleep(1_000, owner);
      throw new Error('no response');
    },
    close: () => {
      peers = new Map();
      // The address may belong to the next process already.
      return host.running === owner ? shaped.close() : Promise.resolve();
    },
  });
}
