import { EventEmitter, once } from 'node:events';
import type * as etcd from 'etcd3';
import { isDeletionAtCompaction } from './intended.js';
import type { ServerState } from './requests.js';

/** A margin that catches lost events, not a claim about speed. */
const waitMs = 15_000;
const zero = Buffer.from([0]);

/** A watch, with everything that it has received. How events are grouped into responses is up to the server. */
export interface Watch {
  readonly request: etcd.IWatchCreateRequest;
  readonly created: etcd.IWatchResponse;
  /** The first revision that it asks for. */
  readonly start: number;
  /** The compaction revision when it was created. */
  readonly compacted: number;
  readonly events: etcd.IEvent[];
  canceled?: etcd.IWatchResponse;
}

/** One Watch stream. Its first watch covers every key, and shows which events the others must wait for. */
export class WatchStream {
  /** The program's watches, refused and canceled ones included. */
  readonly watches: Watch[] = [];
  /** Responses that belong to no open watch. */
  readonly stray: etcd.IWatchResponse[] = [];
  readonly #stream: etcd.IDuplexStream<etcd.IWatchRequest, etcd.IWatchResponse>;
  readonly #state: ServerState;
  readonly #changes = new EventEmitter();
  #creating: etcd.IWatchCreateRequest | undefined;
  #error: Error | undefined;

  private constructor(stream: etcd.IDuplexStream<etcd.IWatchRequest, etcd.IWatchResponse>, state: ServerState) {
    this.#stream = stream;
    this.#state = state;
    stream.on('data', (response) => {
      this.#receive(response);
      this.#changes.emit('change');
    });
    // The client's own listener would close the connection when this stream is canceled.
    (stream as unknown as EventEmitter).removeAllListeners('error');
    stream.on('error', (error) => {
      this.#error = error;
      this.#changes.emit('change');
    });
  }

  static async open(client: etcd.Etcd3, state: ServerState): Promise<WatchStream> {
    const stream = new WatchStream(await client.watchClient.watch(), state);
    await stream.create({ key: zero, range_end: zero, prev_kv: true });
    return stream;
  }

  get open(): Watch[] {
    return this.watches.filter(({ canceled }) => canceled === undefined);
  }

  async create(request: etcd.IWatchCreateRequest): Promise<Watch> {
    this.#creating = request;
    this.#stream.write({ create_request: request });
    await this.#until('the created response', () => this.#creating === undefined);
    const watch = this.watches.at(-1)!;
    if (watch.start < watch.compacted) await this.#until('a compacted watch to end', () => !!watch.canceled);
    return watch;
  }

  async cancel(watch: Watch): Promise<void> {
    await this.catchUp();
    this.#stream.write({ cancel_request: { watch_id: watch.created.watch_id } });
    await this.#until('the canceled response', () => !!watch.canceled);
  }

  /** Waits until every open watch has its events, so that a compaction or a cancellation does not race with them. */
  async catchUp(): Promise<void> {
    const all = this.watches[0]!;
    const { base, revision } = this.#state;
    const reached = ({ events }: Watch, wanted: number): boolean => revisionOf(events.at(-1)) >= wanted;
    await this.#until(`the events of revision ${revision}`, () => revision === base || reached(all, revision));
    for (const watch of this.open) {
      const last = revisionOf(all.events.findLast((event) => isDue(watch, event)));
      await this.#until(`the events of watch ${watch.created.watch_id}`, () => reached(watch, last));
    }
  }

  close(): void {
    this.#stream.cancel();
  }

  #receive(response: etcd.IWatchResponse): void {
    if (response.created && this.#creating !== undefined) {
      const request = this.#creating;
      const { revision, compacted } = this.#state;
      const start = Number(request.start_revision ?? revision + 1);
      const refused = response.canceled ? { canceled: response } : {};
      this.watches.push({ request, created: response, start, compacted, events: [], ...refused });
      this.#creating = undefined;
      return;
    }
    const watch = this.open.find(({ created }) => created.watch_id === response.watch_id);
    if (watch === undefined) this.stray.push(response);
    else if (response.canceled) watch.canceled = response;
    else watch.events.push(...response.events);
  }

  async #until(what: string, done: () => boolean): Promise<void> {
    if (done()) return;
    const signal = AbortSignal.timeout(waitMs);
    while (!done()) {
      if (this.#error !== undefined) throw this.#error;
      await once(this.#changes, 'change', { signal }).catch((cause: unknown) => {
        throw new Error(`timed out waiting for ${what}`, { cause });
      });
    }
  }
}

const revisionOf = (event: etcd.IEvent | undefined): number => Number(event?.kv.mod_revision ?? 0);

function isDue(watch: Watch, event: etcd.IEvent): boolean {
  const { key: given = zero, range_end: end, filters = [] } = watch.request;
  const [first, { key }] = [given.length === 0 ? zero : given, event.kv];
  const inRange =
    end === undefined ? key.equals(first) : key.compare(first) >= 0 && (end.equals(zero) || key.compare(end) < 0);
  const filtered = filters.includes(event.type === 'Put' ? 'Noput' : 'Nodelete');
  return inRange && !filtered && revisionOf(event) >= watch.start && !isDeletionAtCompaction(watch, event);
}
