import type { RawEvent } from '@coterie/kv';
import type { GrayRule } from '@coterie/recipes';
import { changeOf } from '../checks/change-log.js';
import type { SimWorld } from '../sim-world.js';
import { namespaceName } from './config-items.js';

/** The parts of a stored head that the checks use. */
export interface StoredHead {
  readonly sequence: number;
  readonly auditHash: string;
  readonly current?: { readonly version: number };
  readonly grays: readonly {
    readonly id: string;
    readonly release: { readonly version: number };
    readonly rules: readonly GrayRule[];
  }[];
}

interface StoredRelease {
  readonly version: number;
  readonly items: Readonly<Record<string, { readonly value?: unknown }>>;
}

interface StoredReport {
  readonly instanceId: string;
  readonly version?: number;
}

const prefix = `~config/${namespaceName}/`;
const reportPrefix = `~config-instances/${namespaceName}/`;

/** Every state that the namespace has had, decoded from the store's changes without the code under test. */
export class ConfigLedger {
  readonly #world: SimWorld;
  /** By sequence number. */
  readonly #heads: StoredHead[] = [{ sequence: 0, auditHash: '', grays: [] }];
  readonly #releases = new Map<number, StoredRelease>();
  /** How many audit entries have each comment. */
  readonly #comments = new Map<string, number>();
  readonly #reports = new Map<string, StoredReport>();
  #waiting: { readonly sequence: number; readonly check: (head: StoredHead) => void }[] = [];

  constructor(world: SimWorld) {
    this.#world = world;
    world.counts.declare(['config release expired']);
    world.events.on('revision', (revision, events) => {
      for (const event of events) this.#record(revision, event);
      const due = this.#waiting.filter(({ sequence }) => sequence <= this.sequence);
      this.#waiting = this.#waiting.filter(({ sequence }) => sequence > this.sequence);
      for (const { sequence, check } of due) check(this.#heads[sequence]!);
    });
  }

  /** The number of the last change that any member has applied. */
  get sequence(): number {
    return this.#heads.length - 1;
  }

  /** Whether every check passed to `at()` has run. */
  get settled(): boolean {
    return this.#waiting.length === 0;
  }

  /** The instance reports that are stored now. */
  get reports(): readonly StoredReport[] {
    return [...this.#reports.values()];
  }

  /** Runs a check on the head with this number. A client may see a change just before the ledger does. */
  at(sequence: number, check: (head: StoredHead) => void): void {
    const head = this.#heads[sequence];
    if (head === undefined) this.#waiting.push({ sequence, check });
    else check(head);
  }

  /** The value of a plain item in a release, including one that retention has deleted. */
  item(version: number | undefined, key: string): unknown {
    return this.#releases.get(version ?? 0)?.items[key]?.value;
  }

  /** How often the change with this comment was applied. */
  timesApplied(comment: string): number {
    return this.#comments.get(comment) ?? 0;
  }

  #record(revision: number, event: RawEvent): void {
    if (!(event.type === 'put' ? event.entry.key : event.key).startsWith('~config')) return;
    const { key, value } = changeOf(event, revision);
    if (value === undefined) {
      if (!this.#reports.delete(key)) this.#world.counts.add('config release expired');
      return;
    }
    const record: unknown = JSON.parse(value);
    if (key.startsWith(reportPrefix)) this.#reports.set(key, record as StoredReport);
    else if (key.startsWith(`${prefix}release/`)) {
      const release = record as StoredRelease;
      this.#releases.set(release.version, release);
    } else if (key.startsWith(`${prefix}audit/`)) {
      const { comment } = record as { comment: string };
      this.#comments.set(comment, this.timesApplied(comment) + 1);
    } else if (key === `${prefix}head`) {
      const head = record as StoredHead;
      if (head.sequence !== this.sequence + 1)
        this.#world.report(`config order: change ${head.sequence} is stored after ${this.sequence}`);
      this.#heads.push(head);
    }
  }
}
