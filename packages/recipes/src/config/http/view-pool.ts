import { CoterieError } from '@coterie/errors';
import type { ConfigView } from '../client/view.js';
import type { ConfigCentre } from '../create-config.js';
import type { ConfigNamespace } from '../namespace.js';
import type { Exchange } from './exchange.js';

/** How long a request waits for the store before it is answered from memory, in ms. */
const catchUpMs = 1_000;

interface Followed {
  readonly namespace: ConfigNamespace;
  readonly view: Promise<ConfigView>;
  requests: number;
}

/** One view for each requested namespace. Idle views stay open, so that they can answer while the quorum is lost. */
export class ViewPool {
  readonly #config: ConfigCentre;
  readonly #capacity: number;
  /** Least recently requested first. */
  readonly #followed = new Map<string, Followed>();
  readonly #closed = new AbortController();

  constructor(config: ConfigCentre, capacity: number) {
    this.#config = config;
    this.#capacity = capacity;
  }

  /**
   * The view of a namespace, which stays open until the exchange ends.
   *
   * @throws CoterieError ERR_OVERLOADED, and as `namespace.follow()`
   */
  async acquire(name: string, exchange: Exchange): Promise<ConfigView> {
    const known = this.#followed.get(name);
    const followed = known ?? this.#follow(name);
    this.#followed.delete(name);
    this.#followed.set(name, followed);
    followed.requests++;
    exchange.defer(() => followed.requests--);
    const view = await followed.view;
    // Without this read, a caller that alternates between two servers could go back to an older release.
    if (known !== undefined && !view.stale) await release(followed.namespace.follow({ timeoutMs: catchUpMs }));
    return view;
  }

  async close(): Promise<void> {
    this.#closed.abort();
    const views = [...this.#followed.values()].map(({ view }) => release(view));
    this.#followed.clear();
    await Promise.all(views);
  }

  #follow(name: string): Followed {
    if (this.#followed.size >= this.#capacity) this.#evict();
    const namespace = this.#config.namespace(name);
    const followed = { namespace, view: namespace.follow({ signal: this.#closed.signal }), requests: 0 };
    followed.view.catch(() => this.#followed.get(name) === followed && this.#followed.delete(name));
    return followed;
  }

  #evict(): void {
    for (const [name, { view, requests }] of this.#followed) {
      if (requests > 0) continue;
      this.#followed.delete(name);
      return void release(view);
    }
    const message = `namespacesMax (${this.#capacity}) is reached`;
    throw new CoterieError('ERR_OVERLOADED', { message, reason: 'namespaces-max' });
  }
}

/** Closes a view once it has opened. One that fails to open holds nothing. */
async function release(view: Promise<ConfigView>): Promise<void> {
  await (await view.catch(() => undefined))?.close();
}
