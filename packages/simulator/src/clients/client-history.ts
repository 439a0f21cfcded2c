import type { Consistency } from '@coterie/kv';
import type { ClientHost } from './client-host.js';

interface Operation {
  readonly key: string;
  /** The process that was called. */
  readonly member: ClientHost;
  /** Positions in the global order of all starts and ends of calls. */
  readonly start: number;
  end: number;
  state: 'open' | 'acked' | 'refused' | 'unknown';
  /** The revision that the operation created or read. */
  revision: number;
}

/** A write as its client saw it. */
export interface ClientWrite extends Operation {
  readonly kind: 'put' | 'delete' | 'add' | 'pair' | 'swap' | 'compact';
  /** Unique among all writes. */
  readonly value: string | undefined;
  /** Swap and conditional put: the expected revision of the key, 0 if absent. Compact: its revision. */
  readonly expected?: number;
  readonly wantsPrev?: boolean;
  /** What an add returned. */
  total?: number;
  /** Whether anything was changed. */
  changed?: boolean;
  /** The returned previous value, or null if there was none. */
  prev?: string | null;
}

/** A read as its client saw it. */
export interface ClientRead extends Operation {
  readonly consistency: Consistency;
  /** The highest revision that this process had shown when the read began. */
  readonly shownBefore: number;
  /** The returned entries. */
  seen: readonly { readonly key: string; readonly value: string; readonly modRevision: number }[];
  /** Whether it read a range instead of one key. */
  readonly range: boolean;
  /** The maximum number of keys, or 0 for all. */
  readonly limit: number;
}

/** What the clients of one run did and saw. */
export class ClientHistory {
  readonly writes: ClientWrite[] = [];
  readonly linearizableReads: ClientRead[] = [];
  readonly otherReads: ClientRead[] = [];
  readonly #shown = new WeakMap<ClientHost, number>();
  readonly #open = new Map<ClientHost, number>();
  #order = 0;
  /** The number of calls, whatever their outcome. */
  operations = 0;

  /** Reads that were answered. */
  get reads(): number {
    return this.linearizableReads.length + this.otherReads.length;
  }

  /** The next position in the global order. */
  next(): number {
    return ++this.#order;
  }

  /** Runs a call at a process; it counts as open until it is settled. */
  async call<T>(member: ClientHost, ask: () => Promise<T>): Promise<T> {
    this.operations++;
    this.#open.set(member, this.open(member) + 1);
    try {
      return await ask();
    } finally {
      this.#open.set(member, this.open(member) - 1);
    }
  }

  /** The number of unsettled calls at a process. */
  open(member: ClientHost): number {
    return this.#open.get(member) ?? 0;
  }

  shown(member: ClientHost): number {
    return this.#shown.get(member) ?? 0;
  }

  show(member: ClientHost, revision: number): void {
    if (revision > this.shown(member)) this.#shown.set(member, revision);
  }
}
