import { CoterieError } from '@coterie/errors';
import type { Defer } from '../completion.js';
import type { Layers } from '../memory/layers.js';
import { OpenList } from '../open-list.js';
import { LiveView } from './live-view.js';
import type { Memtable } from '../memory/memtable.js';
import type { PointReads } from './point-reads.js';
import { ScanPacer } from './scan-pacer.js';
import type { StoreLimits } from '../store-limits.js';

const heldTooLong = (): Error =>
  new CoterieError('ERR_OVERLOADED', {
    message: 'the view was open for too long: the memory that it retains had to be reclaimed',
  });

/** A store's open views, and the memory that old ones retain. */
export class Views {
  readonly #layers: Layers;
  readonly #reads: PointReads;
  readonly #limits: StoreLimits;
  readonly #defer: Defer;
  readonly #pacer: ScanPacer;
  readonly #open = new OpenList<LiveView>();
  /** Memtables that are on disk. The set is weak, so that each is freed with the last view that reads it. */
  readonly #retired = new WeakSet<Memtable>();

  constructor(layers: Layers, reads: PointReads, limits: StoreLimits, defer: Defer) {
    this.#layers = layers;
    this.#reads = reads;
    this.#limits = limits;
    this.#defer = defer;
    this.#pacer = new ScanPacer(defer);
  }

  /** @throws CoterieError ERR_OVERLOADED */
  open(revision: number, onEnd?: (error: () => Error) => void): LiveView {
    if (this.#open.size >= this.#limits.views) {
      throw new CoterieError('ERR_OVERLOADED', { message: `${this.#open.size} views are open already` });
    }
    const { image, memtables } = this.#layers;
    const view = new LiveView({
      image,
      memtables,
      layers: this.#layers,
      revision,
      reads: this.#reads,
      pacer: this.#pacer,
      defer: this.#defer,
      closed: (error) => {
        remove();
        onEnd?.(error);
      },
    });
    const remove = this.#open.add(view);
    return view;
  }

  /** Called when a memtable is checkpointed. Ends the oldest views if they retain more than `viewBytes`. */
  retired(memtable: Memtable): void {
    this.#retired.add(memtable);
    for (const view of this.#open.items) {
      if (this.#heldBytes() <= this.#limits.viewBytes) return;
      view.end(heldTooLong);
    }
  }

  endAll(error: Error): void {
    for (const view of this.#open.items) view.end(() => error);
  }

  #heldBytes(): number {
    const held = new Set<Memtable>();
    for (const { memtables } of this.#open.items) {
      held.add(memtables.active);
      if (memtables.frozen !== undefined) held.add(memtables.frozen);
    }
    return [...held].filter((memtable) => this.#retired.has(memtable)).reduce((sum, { bytes }) => sum + bytes, 0);
  }
}
