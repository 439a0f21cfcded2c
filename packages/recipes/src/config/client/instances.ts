import type { CallOptions, Kv } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { Call } from '../../kernel/call.js';
import { isForbidden } from '../../kernel/errors.js';
import { paced } from '../../kernel/pacing.js';
import { readRange } from '../../kernel/read-range.js';
import { repeat } from '../../kernel/retry.js';
import type { Session } from '../../kernel/session.js';
import { unfenced } from '../../kernel/unfenced.js';
import { sleep } from '../../kernel/waiting.js';
import type { Context } from '../context.js';
import { decodeRecord, encodeRecord } from '../storage/records.js';

/** What a running client reports about itself. */
export interface ConfigInstance {
  readonly instanceId: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The release that it uses; absent if it has none. */
  readonly version?: number | undefined;
  /** The gray that selects it. */
  readonly gray?: string | undefined;
  /** Why it has this release. */
  readonly reason: string;
  readonly stale: boolean;
  /** Why it cannot use the release that it should have. */
  readonly problem?: string | undefined;
}

/** Keeps the writes of many instances out of the way while a release is delivered, and merges quick changes. */
const reportDelayMs = 100;

/** The live instances of a namespace, sorted by id. Malformed reports are skipped: any instance may write here. */
export async function listInstances({ kv, keys }: Context, opts: CallOptions): Promise<ConfigInstance[]> {
  const { entries } = await readRange(kv, { prefix: keys.instances }, opts);
  const instances = entries.flatMap(({ key, value }) => {
    try {
      return [decodeRecord<ConfigInstance>(key, value, ({ instanceId }) => typeof instanceId === 'string')];
    } catch {
      return [];
    }
  });
  return instances.sort((a, b) => Number(a.instanceId > b.instanceId) - Number(a.instanceId < b.instanceId));
}

/** Keeps the report of one client in the store, under a session that only reports share. */
export class InstanceReporter {
  /** Resolves when the first attempt to report has ended, whatever its result. */
  readonly attempted: Promise<void>;
  readonly #context: Context;
  readonly #kv: Kv;
  readonly #describe: () => ConfigInstance;
  readonly #stop = new AbortController();
  /** A plain callback, because it runs for each client before its listeners, and aborting a signal is slow. */
  #wake: (() => void) | undefined;
  #entry: { readonly session: Session; readonly key: string } | undefined;
  /** The last report that was sent, and whether the store confirmed it. */
  #written: { readonly text: string; readonly confirmed: boolean } | undefined;

  constructor(context: Context, describe: () => ConfigInstance) {
    const { sessions, release } = context.sessions.forReport();
    this.#stop.signal.addEventListener('abort', release);
    this.#context = { ...context, sessions };
    this.#kv = unfenced(context.kv) as Kv;
    this.#describe = describe;
    this.attempted = new Promise((resolve) => void inRootContext(() => this.#run(resolve)));
  }

  /** The description may have changed. */
  update(): void {
    this.#wake?.();
  }

  close(): void {
    this.#stop.abort();
    this.update();
    if (this.#entry === undefined) return;
    const { session, key } = this.#entry;
    this.#entry = undefined;
    session.leave(key);
    if (this.#written !== undefined) session.remove(this.#kv.op.delete(key));
  }

  async #run(attempted: () => void): Promise<void> {
    const { clock, logger, name } = this.#context;
    const { signal } = this.#stop;
    const loop = { clock, logger, signal, what: 'reporting this instance', fields: { namespace: name } };
    await repeat({ ...loop, isFatal: isForbidden }, async () => {
      const woken = new Promise<void>((resolve) => (this.#wake = resolve));
      await this.#report().finally(attempted);
      await woken;
      await sleep(reportDelayMs, clock, signal);
    }).catch((error: unknown) => {
      logger.debug({ namespace: name, error: String(error) }, 'this instance follows but is not listed');
      this.#written = undefined;
    });
    this.close();
  }

  async #report(): Promise<void> {
    const { signal } = this.#stop;
    const session = await this.#context.sessions.open();
    if (signal.aborted) return;
    if (this.#entry?.session !== session) {
      this.#entry?.session.leave(this.#entry.key);
      this.#entry = { session, key: this.#context.keys.instances + session.nextId() };
      this.#written = undefined;
      session.enter(this.#entry.key, { lost: () => this.update() });
    }
    const { key } = this.#entry;
    const text = encodeRecord(this.#describe());
    if (this.#written?.confirmed === true && text === this.#written.text) return;
    await paced(this.#kv, new Call({ signal }, this.#context.clock), async () => {
      if (signal.aborted) return;
      this.#written = { text, confirmed: false };
      await this.#kv.put(key, text, { lease: session.lease });
      this.#written = { text, confirmed: true };
    });
  }
}
