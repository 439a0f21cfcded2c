import type { ChannelsWorld } from './channels-world.js';
import type { Handle } from './handle.js';
import type { Host } from './host.js';

/** 2 Mbit/s, in bytes per ms. */
const thinRate = 250;
const MiB = 2 ** 20;
/** The time in which that link carries 256 KiB, a quarter of the largest window. */
const putMsMax = 1_000;
/** A leader steps down within two election timeouts, and a follower campaigns within two more. Votes may split. */
const electionMsMax = 12_000;

/** Large messages fill a thin link. Writes must pass them, and the leader must stay. */
export async function thinLink(world: ChannelsWorld): Promise<void> {
  const { random, handles, time } = world;
  const publisher = random.pick(handles);
  const subscriber = random.pick(handles.filter(({ owner }) => owner !== publisher.owner));
  const thin = random.pick([publisher, subscriber]);
  await subscriber.subscribe('bulk').started;
  const { leaderChanges } = world;
  const untilMs = time.now + 8_000;
  makeThin(world, thin.owner.host, untilMs);
  const write = async (): Promise<void> => {
    while (time.now < untilMs) {
      const startMs = time.now;
      await thin.put();
      const tookMs = Math.round(time.now - startMs);
      if (tookMs > putMsMax) world.report(`slow write: a put of ${thin.name} took ${tookMs} ms beside large messages`);
      await world.sleep(200);
    }
  };
  void publishLarge(world, publisher);
  await write();
  if (world.leaderChanges !== leaderChanges) world.report('election: large messages have cost the leader its role');
}

/** A leader that hears no follower steps down, and its large messages keep arriving. The others must elect one. */
export async function formerLeader(world: ChannelsWorld): Promise<void> {
  const { time, links } = world;
  const former = world.leader!;
  const others = world.handles.filter(({ owner: { host } }) => host !== former && host.role === 'founder');
  await Promise.all(others.map((handle) => handle.subscribe('bulk').started));
  const untilMs = time.now + electionMsMax;
  makeThin(world, former, untilMs);
  void publishLarge(world, world.handlesOf(former.running!)[0]!);
  await world.sleep(1_000);
  links.deaf = former.name;
  const isElected = (): boolean => others.some(({ owner }) => owner.member!.status.role === 'leader');
  while (!isElected() && time.now < untilMs) await world.sleep(100);
  if (!isElected()) world.report(`no election: the followers of ${former.name} still wait for it`);
  links.heal();
}

/** A leader that has been publishing sends a large append on a thin link. That must still count as its heartbeat. */
export async function largeAppend(world: ChannelsWorld): Promise<void> {
  const { time, handles, leaderChanges } = world;
  const leader = world.leader!;
  const publisher = world.handlesOf(leader.running!)[0]!;
  await Promise.all(handles.map((handle) => handle.subscribe('bulk').started));
  for (let n = 0; n < 20; n++) await Promise.all([publisher.publish('bulk', 100).settled, world.sleep(100)]);
  makeThin(world, leader, time.now + 8_000);
  await Promise.all([publisher.kv.put('large', 'v'.repeat(900_000), { timeoutMs: 60_000 }), world.sleep(8_000)]);
  if (world.leaderChanges !== leaderChanges) world.report('election: a large append has cost the leader its role');
}

/** A paused client is sent more than its queue holds. The publisher must not wait for it. */
export async function stoppedClient(world: ChannelsWorld): Promise<void> {
  const { time, handles } = world;
  const client = handles.find(({ owner }) => owner.host.role === 'client')!;
  const listening = client.subscribe('bulk');
  await listening.started;
  const publisher = world.handlesOf(client.connection.member!.running!)[0]!;
  client.owner.process.pause('leap');
  const startMs = time.now;
  for (let n = 0; n < 36; n++) await publisher.publish('bulk', MiB).settled;
  if (time.now - startMs > 500) world.report(`slow publisher: ${publisher.name} has waited for a paused client`);
  client.owner.process.resume();
}

/** The message takes longer than 8 s on the thin link. Without it, a scenario would check nothing. */
async function publishLarge(world: ChannelsWorld, publisher: Handle): Promise<void> {
  const { message, settled } = publisher.publish('bulk', 2 * MiB, { timeoutMs: 60_000 });
  await settled;
  if (message.outcome !== 'accepted') world.report(`failed call: the large message of ${publisher.name}`);
}

export function makeThin({ time }: ChannelsWorld, { machine }: Host, untilMs: number, rate = thinRate): void {
  machine.suffer({ machines: [], part: 'linkRate', rate, afterMs: 0, forMs: untilMs - time.now });
}
