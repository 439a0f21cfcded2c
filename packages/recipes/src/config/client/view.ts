import type { Closable } from '@coterie/kv';
import { optionsOf } from '../../kernel/arguments.js';
import { TaskScope } from '../../kernel/task-scope.js';
import type { Context } from '../context.js';
import { targetOf, type ConfigTarget } from '../gray/rules.js';
import type { ConfigItems } from '../release.js';
import type { Feed } from './feed.js';
import { Listeners, subscriptionOf, type ConfigSubscription } from './listeners.js';
import { LiveState, type Assignment } from './live-state.js';

/** A namespace followed on behalf of many instances, as a gateway needs it. It is not listed in `instances()`. */
export interface ConfigView<C = ConfigItems> extends Closable {
  /** The number of the last audit entry that the view reflects. */
  readonly sequence: number;
  /** The view has no contact with a quorum, or is closed. */
  readonly stale: boolean;
  readonly closed: boolean;
  /**
   * The release of an instance, from memory. An unchanged release is the same object each time.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE
   */
  resolve(target?: ConfigTarget): Assignment<C>;
  /** Calls `fn` whenever a result of `resolve()` or `stale` may have changed, and a last time when the view closes. */
  subscribe(fn: () => unknown): ConfigSubscription;
}

export class FeedView<C> implements ConfigView<C> {
  readonly feed: Feed;
  readonly #listeners: Listeners<[]>;
  readonly #scope = new TaskScope(() => {
    this.#unsubscribe();
    this.#listeners.prepare()();
  });
  readonly #unsubscribe: () => void;
  #state: LiveState;

  constructor(context: Context, feed: Feed) {
    this.#listeners = new Listeners(context, `a subscriber of '${context.name}'`);
    // First, because it throws if the store is closed.
    this.#scope.closeWith(context.kv, 'work');
    this.feed = feed;
    this.#state = feed.state ?? LiveState.empty;
    this.#unsubscribe = feed.subscribe(() => {
      this.#state = feed.state ?? this.#state;
      if (feed.stopped) void this.close();
      else this.#listeners.prepare()();
    });
  }

  get sequence(): number {
    return this.#state.sequence;
  }

  get stale(): boolean {
    return this.closed || !this.feed.connected;
  }

  get closed(): boolean {
    return this.#scope.closed;
  }

  resolve(target?: ConfigTarget): Assignment<C> {
    const { accepted, ...assignment } = this.#state.resolve(targetOf(optionsOf(target, ['labels', 'instanceId'])));
    return assignment as Assignment<C>;
  }

  subscribe(fn: () => unknown): ConfigSubscription {
    return subscriptionOf(this.#listeners.add(fn));
  }

  close(): Promise<void> {
    return this.#scope.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
