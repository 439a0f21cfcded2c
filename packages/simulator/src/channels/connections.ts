import type { MemberLink } from '@coterie/client';
import { connectEngine, serveEngine, type EnginePort, type KvEngine } from '@coterie/kv';
import { engineSurface, type Engine } from '@coterie/peer';
import { ClientHandler } from '@coterie/peer/parts';
import { memberPortLimits, memberSurface, type MemberEngine } from '@coterie/session';
import { packedBytes } from '../capacities/client-link.js';
import type { Flow } from '../capacities/flow.js';
import { dial } from '../capacities/shaped-transport.js';
import { joinEnds, type WireEnd } from '../remote/sim-wire.js';
import { through } from '../through.js';
import type { HostProcess } from './host.js';
import type { WorldParts } from './world-parts.js';

const keepAliveMs = { client: 1_000, member: 5_000 };
const dialTimeoutMs = 2_000;

/** A member's engine behind a port in its own process, as with the engine thread. */
export function overPort(world: WorldParts, owner: HostProcess): KvEngine {
  const end = { owner, cut: () => false, keepAliveMs: 1e9 };
  const [near, far] = joinEnds({ time: world.time, latencyMs: () => world.random.next() / 5 }, end, end);
  serveEngine<Engine>(owner.member!, far, { surface: engineSurface });
  return connectEngine<Engine>(near, { surface: engineSurface }).engine;
}

/** Connects a client to a member. The connection has its machines' bandwidth, and stalls while it is cut. */
export async function dialHost(world: WorldParts, client: HostProcess, url: string): Promise<MemberLink> {
  const { links, time } = world;
  const from = client.host;
  const to = world.hostAt(url)!;
  const [out, back] = await dial(from.machine, to.machine);
  const server = to.running;
  const isSilent = !links.connects(from.name, to.name) || server?.process.paused === true;
  await world.sleep(isSilent ? dialTimeoutMs : 0, client);
  if (isSilent || server?.member === undefined || server.dead) throw new Error(`${url}: no connection`);

  const [near, far] = joinEnds(
    { time, latencyMs: () => 0 },
    { owner: client, cut: () => links.isCut(from.name, to.name), keepAliveMs: keepAliveMs.client },
    { owner: server, cut: () => links.isCut(to.name, from.name), keepAliveMs: keepAliveMs.member },
  );
  let bytesRead = 0;
  // A member confirms an upload while it arrives, so packets in both directions are signs of life.
  out.onPacket = back.onPacket = (bytes) => {
    if (links.connects(from.name, to.name) && !server.dead && !server.process.paused) bytesRead += bytes;
  };
  const options = { surface: memberSurface, limits: memberPortLimits };
  serveEngine<MemberEngine>(new ClientHandler(server.member), socketOf(server, far, back), options);
  const connection = connectEngine<MemberEngine>(socketOf(client, near, out), options);
  return {
    url,
    member: to.name,
    engine: connection.engine,
    closed: connection.closed,
    get bytesRead() {
      return bytesRead;
    },
    get backlogBytes() {
      return out.backlogBytes;
    },
    close: () => connection.close(),
  };
}

function socketOf(owner: HostProcess, end: WireEnd, flow: Flow): EnginePort {
  owner.sockets.add(end);
  end.on('close', () => owner.sockets.delete(end));
  return through<EnginePort>(end, {
    postMessage: (message) => flow.send(packedBytes(message), () => end.postMessage(message)),
    close: () => flow.send(1, () => end.close()),
  });
}
