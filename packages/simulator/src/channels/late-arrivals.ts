import type { ChannelsWorld } from './channels-world.js';
import { makeThin } from './hazards.js';

/** 800 kbit/s, in bytes per ms. */
const slowRate = 100;
/** A join takes longer if its request goes to a paused member. */
const joinMsMax = 20_000;

/**
 * A client has received messages that are still on their way to the other members. It then moves to one of those, which
 * must not deliver them again.
 */
export async function movingClient(world: ChannelsWorld): Promise<void> {
  const { time, links, handles } = world;
  const client = handles.find(({ owner }) => owner.host.role === 'client')!;
  await Promise.all(handles.map((handle) => handle.subscribe('bulk').started));
  const first = client.connection.member!;
  const publisher = world.handlesOf(first.running!)[0]!;
  const untilMs = time.now + 8_000;
  for (const host of world.members) if (host !== first) makeThin(world, host, untilMs, slowRate);
  // They take 8 s on a slow link, but are less than the queue at which a publisher waits.
  await Promise.all(Array.from({ length: 40 }, () => publisher.publish('bulk', 20_000).settled));
  await world.sleep(500);
  links.cut(client.owner.host.name, first.name);
  client.owner.process.run(() => client.owner.sockets.forEach((socket) => socket.terminate()));
  await world.sleep(untilMs - time.now);
  links.heal();
}

/**
 * A new member publishes before a paused one has learned of it. The pause is too short to break a session, so only the
 * new member can tell the paused one's subscribers of their gap.
 */
export async function unknownMember(world: ChannelsWorld): Promise<void> {
  const { random, leader } = world;
  const paused = random.pick(world.members.filter((host) => host !== leader)).running!;
  await world.handlesOf(paused)[0]!.subscribe('news').started;
  paused.process.pause('leap');
  const joining = world.addHost('learner');
  world.start(joining);
  await world.handlesOf(joining.running!)[0]!.publish('news', 0, { timeoutMs: joinMsMax }).settled;
  paused.process.resume();
}
