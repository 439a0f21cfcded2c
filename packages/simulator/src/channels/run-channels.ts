import { newestFeatureLevel } from '@coterie/kv/commands';
import { runUntil } from '../run-until.js';
import type { SimReport } from '../sim-report.js';
import { drawParameters } from '../sim-swarm.js';
import { ChannelsWorld } from './channels-world.js';
import { channelFaults, channelScenarios, drawChannels, type ChannelParameters } from './draw-channels.js';
import { Faults } from './faults.js';
import type { Handle } from './handle.js';
import { formerLeader, largeAppend, stoppedClient, thinLink } from './hazards.js';
import { movingClient, unknownMember } from './late-arrivals.js';
import { lobby, Workload } from './workload.js';

const runMsMax = 3_600_000;
/** The time that a healed cluster gets for each check. A silent connection is dropped after 5 to 8 s. */
const settleMs = 40_000;
const pollMs = 500;
const events = ['publish not-applied', 'publish unknown', 'reply', 'gap began', 'gap ended', 'message lost in a gap'];

/**
 * Runs channels on members, behind ports and on remote clients, in rounds of a few faults each. A gap excuses all
 * earlier losses, so a long run under constant faults would check little. A seed fails if:
 *
 * - a message arrives twice, out of its connection's order, changed, after `close`, although it was refused, or with a
 *   revision below its publisher's writes;
 * - after a round, an open subscription lacks a message that no `resumed: true` has followed, or is still in a gap;
 * - after a round, a handle cannot write or reach all others, or its counts of subscribers are not exact;
 * - a run without faults has a gap or a failed call;
 * - a subscription is still counted after it or its handle was closed;
 * - channels have a timer or send a piece before their first use, even if the metrics are read;
 * - channels hurt the store in one of the scenarios of `hazards.ts`.
 */
export async function runChannels(seed: number, choice: Partial<ChannelParameters>): Promise<SimReport> {
  const channels = drawChannels(seed, choice);
  const world = new ChannelsWorld(seed, channels);
  const { counts, ledger, problems } = world;
  counts.declare([...channelScenarios, ...channelFaults, ...events]);
  counts.add(channels.scenario);
  let isDone = false;
  void new ChannelsRun(world)
    .perform()
    .catch((error: unknown) => world.report(`thrown: ${(error as Error).stack}`))
    .then(() => (isDone = true));
  if (!(await runUntil(world, () => isDone, runMsMax)) && problems.length === 0) world.report('the run is stuck');
  if (problems.length > 0 && world.trace.length > 0) problems.push(`the round's faults: ${world.trace.join('; ')}`);
  const state = world.hosts[0]!.running?.member?.replica?.machine.stateHash();
  return {
    seed,
    parameters: { ...drawParameters(seed, { members: channels.voters + channels.learners }), channels },
    problems,
    eventHash: `${state?.chain}-${ledger.hash}`,
    simulatedMs: world.time.now,
    operations: ledger.messages.length + counts.of('put'),
    acked: counts.of('put'),
    unknown: counts.of('publish unknown'),
    reads: counts.of('get'),
    leaderChanges: world.leaderChanges,
    entries: state?.index ?? 0,
    counts: counts.all,
  };
}

class ChannelsRun {
  readonly #world: ChannelsWorld;
  readonly #workload: Workload;
  readonly #faults: Faults;

  constructor(world: ChannelsWorld) {
    this.#world = world;
    this.#workload = new Workload(world);
    this.#faults = new Faults(world);
  }

  async perform(): Promise<void> {
    const world = this.#world;
    const { drawn, usage, ledger } = world;
    ledger.allowsGaps = drawn.scenario !== 'calm' && drawn.scenario !== 'thin link';
    world.onHandle = (handle) => void this.#workload.run(handle);
    for (const host of world.members) world.start(host);
    await this.#eventually(() => this.#whyUnready());
    // They start last, so that the first call of some is made on a follower.
    for (const host of world.hosts) if (host.role === 'client') world.start(host);
    await this.#checkUnused();
    for (let round = 0; round < drawn.rounds; round++) await this.#round();
    if (drawn.scenario === 'unused') {
      await this.#checkUnused();
      return;
    }
    if (!usage.hasTimer || (world.members.length > 1 && !usage.hasPiece))
      world.report('blind check: usage.ts no longer recognizes the timers or pieces of channels');
    await this.#closeAll();
  }

  async #round(): Promise<void> {
    const world = this.#world;
    const workload = this.#workload;
    world.trace = [];
    workload.isActive = true;
    await this.#disturb();
    workload.isActive = false;
    await this.#eventually(() => this.#whyUnready());
    await this.#eventually(() => this.#whyNoCommit());
    if (world.drawn.scenario === 'unused') return;
    await this.#eventually(() => this.#whyUnreached());
    await this.#eventually(() => this.#whyPending() ?? world.ledger.outstanding());
    await this.#eventually(() => this.#whyMiscounted());
    world.ledger.endRound();
    workload.endRound();
  }

  async #disturb(): Promise<void> {
    const world = this.#world;
    const { random, drawn } = world;
    if (drawn.scenario === 'thin link') return thinLink(world);
    if (drawn.scenario === 'former leader') return formerLeader(world);
    if (drawn.scenario === 'stopped client') return stoppedClient(world);
    if (drawn.scenario === 'large append') return largeAppend(world);
    if (drawn.scenario === 'moving client') return movingClient(world);
    if (drawn.scenario === 'unknown member') return unknownMember(world);
    const ms = random.pick([30, 300, 1_500, 4_000, 8_000]);
    const faults: Promise<void>[] = [];
    for (let left = drawn.faults.length === 0 ? 0 : random.pick([1, 1, 2, 4]); left > 0; left--) {
      await world.sleep(random.next() * 1_000);
      faults.push(this.#faults.inject(ms));
    }
    await world.sleep(ms);
    world.links.heal();
    // Without later messages, the loss of the last ones is harder to detect.
    this.#workload.isActive = random.chance(0.7);
    await Promise.all([...faults, world.sleep(1_500)]);
  }

  /** Reports the last complaint if there still is one after `settleMs`. */
  async #eventually(complaint: () => Promise<string | undefined> | string | undefined): Promise<void> {
    const world = this.#world;
    const untilMs = world.time.now + settleMs;
    for (let why = await complaint(); why !== undefined; why = await complaint()) {
      if (world.time.now >= untilMs) world.report(why);
      await world.sleep(pollMs);
    }
  }

  /** Monitoring reads the counters of channels, which is no use of them. */
  async #checkUnused(): Promise<void> {
    await Promise.all(this.#world.members.map(({ running }) => running!.member!.metrics(null, {})));
    const { hasPiece, hasTimer } = this.#world.usage;
    if (hasPiece || hasTimer) this.#world.report(`cost without use: channels have a ${hasTimer ? 'timer' : 'piece'}`);
  }

  #whyUnready(): string | undefined {
    const { members } = this.#world;
    const unready = members.find(({ running }) => {
      const status = running?.member?.status;
      const isCurrent = status?.featureLevel === newestFeatureLevel && status.members.length === members.length;
      return !isCurrent || status.state !== 'ready';
    });
    return unready && `not ready: ${unready.name} is ${unready.running?.member?.status.state}`;
  }

  async #whyNoCommit(): Promise<string | undefined> {
    const { handles, counts } = this.#world;
    const works = async (handle: Handle): Promise<boolean> => {
      const isRead = (await handle.put()) && (await handle.kv.get(handle.name).catch(() => undefined)) !== undefined;
      counts.add('get', Number(isRead));
      return isRead;
    };
    const failed = handles[(await Promise.all(handles.map(works))).indexOf(false)];
    return failed && `no commit: ${failed.name} cannot write and read`;
  }

  /** A gap that has been reported as over must really be over. */
  async #whyUnreached(): Promise<string | undefined> {
    const world = this.#world;
    const { handles } = world;
    const subscriptions = handles.map((handle) => this.#workload.enterLobby(handle));
    await Promise.all(subscriptions.map(({ started }) => started));
    const probes = handles.map((handle) => handle.publish(lobby, 0).message);
    await world.sleep(pollMs);
    for (const { record } of subscriptions) {
      const lost = probes.find((probe) => !record.received.has(probe));
      if (lost !== undefined) return `no delivery: from ${lost.publisher.name} to ${record.owner.name}`;
    }
    return undefined;
  }

  #whyPending(): string | undefined {
    const waiting = this.#world.handles.find(({ pending }) => pending > 0);
    return waiting && `stuck call: ${waiting.name} has ${waiting.pending}`;
  }

  async #whyMiscounted(): Promise<string | undefined> {
    const { handles, ledger } = this.#world;
    const named = ledger.open.filter(({ isPrefix }) => !isPrefix);
    const countOf = (channel: string): number =>
      new Set(named.filter(({ name }) => name === channel).map(({ owner }) => owner)).size;
    const channels = [...new Set(named.map(({ name }) => name))].sort();
    const expected = channels.map((channel) => `${channel}=${countOf(channel)}`).join();
    const counted = (handle: Handle): Promise<string> =>
      handle.kv
        .subscribers({ all: true })
        .then((counts) => counts.map(({ channel, count }) => `${channel}=${count}`).join(), String);
    const results = await Promise.all(handles.map(counted));
    const at = results.findIndex((result) => result !== expected);
    return at < 0 ? undefined : `subscribers: ${handles[at]!.name} counts [${results[at]}], not [${expected}]`;
  }

  /** One handle stays, to count what the others leave behind. */
  async #closeAll(): Promise<void> {
    const { handles, random } = this.#world;
    const observer = random.pick(handles);
    for (const listening of observer.subscriptions) listening.close();
    await Promise.all(handles.filter((handle) => handle !== observer).map((handle) => handle.close()));
    await this.#eventually(() => this.#whyMiscounted());
  }
}
