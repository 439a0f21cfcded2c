import type { ChannelsWorld } from './channels-world.js';
import type { Handle, Listening } from './handle.js';
import type { Published } from './ledger.js';

const rooms = ['room/a/1', 'room/a/2', 'room/b/1', 'room/b/2', 'room/b'];
const selections = [...rooms, 'room/', 'room/a/', 'room/b/'];
/** Each handle keeps a subscription to it, and answers the requests on it. */
export const lobby = 'lobby';
const subscriptionsMax = 6;

/** The program of every handle: it publishes, subscribes, asks, answers and writes at random. */
export class Workload {
  /** Whether handles act. Those that are not active still answer requests. */
  isActive = false;
  readonly #world: ChannelsWorld;
  /** The subscription that awaits the replies to each request. */
  readonly #requests = new Map<Published, Listening>();
  readonly #inLobby = new WeakMap<Handle, Listening>();

  constructor(world: ChannelsWorld) {
    this.#world = world;
  }

  /** Runs until the handle closes. */
  async run(handle: Handle): Promise<void> {
    const world = this.#world;
    const { random, drawn } = world;
    for (;;) {
      await world.sleep(random.next() * drawn.paceMs, handle.owner);
      if (!handle.isOpen) return;
      if (!this.isActive) continue;
      if (drawn.scenario === 'unused' || random.chance(0.1)) void this.#write(handle);
      else this.#act(handle);
    }
  }

  /** Subscribes to the lobby, unless the handle has done so. */
  enterLobby(handle: Handle): Listening {
    let listening = this.#inLobby.get(handle);
    if (listening === undefined || listening.record.hasEnded) {
      listening = handle.subscribe(lobby, (message) => this.#answer(handle, message));
      this.#inLobby.set(handle, listening);
    }
    return listening;
  }

  /** Closes the subscriptions to replies. They stay until a round is checked, so that a lost reply is noticed. */
  endRound(): void {
    for (const listening of this.#requests.values()) listening.close();
    this.#requests.clear();
  }

  #act(handle: Handle): void {
    const { random } = this.#world;
    const own = [...handle.subscriptions].filter(({ record }) => selections.includes(record.name));
    const choice = random.next();
    if (choice < 0.6) this.#publish(handle);
    else if (choice < 0.7) this.#ask(handle);
    else if (choice < 0.75) this.enterLobby(handle);
    else if (random.nextInt(subscriptionsMax) < own.length) random.pick(own).close();
    else this.#subscribe(handle);
  }

  /** Publishes at once after the write, when the subscribers' members are least likely to have it. */
  async #write(handle: Handle): Promise<void> {
    const isWritten = await handle.put();
    if (isWritten && this.isActive && handle.isOpen && this.#world.drawn.scenario !== 'unused') this.#publish(handle);
  }

  #publish(handle: Handle): void {
    const { random, drawn, time } = this.#world;
    const hasLarge = drawn.scenario === 'faults' || drawn.scenario === 'calm';
    for (let left = random.pick([1, 1, 2, 8]); left > 0; left--) {
      const bytes = random.nextInt(hasLarge && random.chance(0.02) ? random.pick([20_000, 300_000]) : 200);
      const aborter = random.chance(0.05) ? new AbortController() : undefined;
      handle.publish(random.pick(rooms), bytes, { signal: aborter?.signal });
      if (aborter === undefined) continue;
      if (random.chance(0.5)) aborter.abort();
      else time.schedule(random.next() * drawn.roundTripMs, () => handle.owner.process.run(() => aborter.abort()));
    }
  }

  #subscribe(handle: Handle): void {
    const { random, time, drawn } = this.#world;
    // Some end inside their listener, and some before they have started.
    const isOnce = random.chance(0.1);
    const listening = handle.subscribe(random.pick(selections), () => (isOnce ? listening.close() : undefined));
    if (random.chance(0.1))
      time.schedule(random.next() * drawn.roundTripMs, () => handle.owner.process.run(() => listening.close()));
  }

  #ask(handle: Handle): void {
    const replies = handle.subscribe(`reply/${this.#world.ledger.messages.length}`);
    this.#requests.set(handle.publish(lobby, 0).message, replies);
  }

  #answer(handle: Handle, request: Published): void {
    const subscription = this.#requests.get(request)?.record;
    if (subscription === undefined || !handle.isOpen) return;
    this.#world.counts.add('reply');
    handle.publish(subscription.name, 0, { answers: { subscription, connection: handle.connection } });
  }
}
