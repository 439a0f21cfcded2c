import type { AnyOp, CallOptions, Compare, Entry } from '@coterie/kv';
import { callOptions } from '../kernel/arguments.js';
import { closedError } from '../kernel/background.js';
import { integerIn } from '../kernel/numbers.js';
import { readRange } from '../kernel/read-range.js';
import { warn } from '../kernel/report.js';
import { startingPoint } from './broadcast-source.js';
import { MessageReader, type StoredMessage } from './message-reader.js';
import type { MessageSource, TopicMessage } from './message.js';
import { beginning, groupOf, revisionAt, type Position } from './positions.js';
import { ttlMsMin, type SubscribeSettings, type TopicPlace } from './topic-options.js';

/** A delivered message that is not acknowledged. It has a copy of the data, so retention cannot take it away. */
interface Pending {
  readonly attempts: number;
  readonly text: string;
}

/** A group's keys at one revision. */
interface GroupState {
  readonly revision: number;
  readonly cursor: Entry | undefined;
  readonly inFlight: number;
  /** The oldest pending message without a claim. */
  readonly due: Entry | undefined;
}

/** A group is forgotten after this long without deliveries, or after twice `retention.ms` if that is longer. */
const groupTtlMsMin = 7 * 86_400_000;
/** The longest wait of `close` for releasing messages. Their claims expire anyway. */
const releaseTimeoutMs = 1_000;

/**
 * The messages of one subscriber in a group. Subscribers compete for each message by compare-and-swap on these keys:
 *
 * - `cursor`: the position of the last message that was delivered for the first time;
 * - `pending/<position>`: a message up to the cursor that is not acknowledged;
 * - `claims/<position>`: exists while a subscriber works on it, and expires after `ackTimeoutMs`.
 */
export class GroupSource implements MessageSource {
  readonly #place: TopicPlace;
  readonly #settings: SubscribeSettings;
  readonly #signal: AbortSignal;
  readonly #deadLetter: (text: string) => AnyOp;
  readonly #prefix: string;
  readonly #cursorKey: string;
  readonly #ttl: { readonly ttlMs: number };
  /** The revisions of this subscriber's claims. */
  readonly #claims = new Map<Position, number>();
  /** The last cursor that was seen, in case the key expires. */
  #cursor: Position | undefined;
  #reading: { readonly reader: MessageReader; readonly stop: AbortController } | undefined;
  #head: Promise<StoredMessage> | undefined;

  constructor(
    place: TopicPlace,
    settings: SubscribeSettings,
    signal: AbortSignal,
    deadLetter: (text: string) => AnyOp,
  ) {
    this.#place = place;
    this.#settings = settings;
    this.#signal = signal;
    this.#deadLetter = deadLetter;
    this.#prefix = groupOf(place, settings.group!);
    this.#cursorKey = `${this.#prefix}cursor`;
    this.#ttl = { ttlMs: Math.max(groupTtlMsMin, 2 * place.retention.ms) };
  }

  async start(): Promise<void> {
    const signal = this.#signal;
    this.#cursor ??= await startingPoint(this.#place, this.#settings.from, signal);
    await this.#place.kv.put(this.#cursorKey, this.#cursor, { ...this.#ttl, ifRevision: 0, signal });
  }

  async next(): Promise<TopicMessage<unknown>> {
    for (;;) {
      const state = await this.#read();
      const message = await (state.due === undefined ? this.#deliverNew(state) : this.#redeliver(state.due));
      if (message !== undefined) return message;
    }
  }

  async release(undelivered?: TopicMessage<unknown>): Promise<void> {
    this.#stopReading();
    const opts = { timeoutMs: releaseTimeoutMs };
    await Promise.allSettled(
      [...this.#claims].map(([position, claim]) =>
        position === undelivered?.id ? this.#undoClaim(undelivered, claim, opts) : this.#nack(position, claim, 0, opts),
      ),
    );
  }

  #pendingKey(position: Position): string {
    return `${this.#prefix}pending/${position}`;
  }

  #claimKey(position: Position): string {
    return `${this.#prefix}claims/${position}`;
  }

  async #read(): Promise<GroupState> {
    const { revision, entries } = await readRange(this.#place.kv, { prefix: this.#prefix }, { signal: this.#signal });
    const byKey = new Map(entries.map((entry) => [entry.key, entry]));
    const prefix = this.#pendingKey('');
    const pending = entries.filter(({ key }) => key.startsWith(prefix));
    for (const [position, claim] of this.#claims)
      if (byKey.get(this.#claimKey(position))?.modRevision !== claim) this.#claims.delete(position);
    const cursor = byKey.get(this.#cursorKey);
    // Without its key, a cursor that is ahead of the store is from before the cluster was bootstrapped again.
    const isAhead = this.#reading !== undefined && revisionAt(this.#cursor!) > revision + 1;
    const position = cursor?.value ?? (isAhead ? beginning : this.#cursor!);
    // A restore moves the cursor back.
    if (position < this.#cursor!) this.#stopReading();
    this.#cursor = position;
    const due = pending.find(({ key }) => !byKey.has(this.#claimKey(key.slice(prefix.length))));
    return { revision, cursor, inFlight: pending.length, due };
  }

  /** @returns undefined if the group's state has changed */
  async #deliverNew({ revision, cursor, inFlight }: GroupState): Promise<TopicMessage<unknown> | undefined> {
    const head = await this.#wait(revision, inFlight < this.#settings.maxInFlight);
    if (head === undefined) return undefined;
    const { position, text } = head;
    const { op, cmp } = this.#place.kv;
    const unchanged = cmp.modRevision(this.#cursorKey, '==', cursor?.modRevision ?? 0);
    return this.#claim(position, { attempts: 1, text }, unchanged, [op.put(this.#cursorKey, position, this.#ttl)]);
  }

  /** Waits for the message after the cursor, if one is wanted, or until the group's keys change. */
  async #wait(revision: number, wantsMessage: boolean): Promise<StoredMessage | undefined> {
    const watch = this.#place.kv.watch({ prefix: this.#prefix }, { fromRevision: revision + 1, signal: this.#signal });
    const changed = watch.next().then(({ done }) => {
      if (done === true) throw closedError('the store');
      return undefined;
    });
    try {
      while (wantsMessage) {
        const head = await Promise.race([this.#peek(), changed]);
        if (head === undefined || head.position > this.#cursor!) return head;
        this.#head = undefined;
      }
      await changed;
      return undefined;
    } finally {
      changed.catch(() => undefined);
      void watch.close();
    }
  }

  /** The reader's next message, which stays the same until the cursor has passed it. */
  #peek(): Promise<StoredMessage> {
    if (this.#head !== undefined) return this.#head;
    if (this.#signal.aborted) throw closedError('the subscription');
    if (this.#reading === undefined) {
      const { logger, name } = this.#place;
      const stop = new AbortController();
      const reader = new MessageReader(this.#place, { after: this.#cursor!, live: false }, stop.signal, () =>
        warn(logger, { topic: name, group: this.#settings.group }, 'retention deleted messages before their delivery'),
      );
      this.#reading = { reader, stop };
    }
    const { reader } = this.#reading;
    if (reader.after < this.#cursor!) reader.after = this.#cursor!;
    const head = (this.#head = reader.next());
    head.catch(() => {
      if (this.#head === head) this.#head = undefined;
    });
    return head;
  }

  #stopReading(): void {
    this.#reading?.stop.abort();
    this.#reading = this.#head = undefined;
  }

  async #redeliver({ key, value, modRevision }: Entry): Promise<TopicMessage<unknown> | undefined> {
    const { kv, logger, name } = this.#place;
    const { attempts, text } = JSON.parse(value) as Pending;
    const position = key.slice(this.#pendingKey('').length);
    const unchanged = kv.cmp.modRevision(key, '==', modRevision);
    if (attempts < this.#settings.maxAttempts)
      return this.#claim(position, { attempts: attempts + 1, text }, unchanged, []);
    const success = [kv.op.delete(key), this.#deadLetter(text)];
    if ((await kv.txn({ compare: [unchanged], success }, { signal: this.#signal })).succeeded)
      warn(logger, { topic: name, group: this.#settings.group, id: position }, 'a message became a dead letter');
    return undefined;
  }

  async #claim(
    position: Position,
    pending: Pending,
    unchanged: Compare,
    others: readonly AnyOp[],
  ): Promise<TopicMessage<unknown> | undefined> {
    const { kv } = this.#place;
    if (this.#signal.aborted) throw closedError('the subscription');
    const success = [
      kv.op.put(this.#pendingKey(position), JSON.stringify(pending), this.#ttl),
      kv.op.put(this.#claimKey(position), '', { ttlMs: this.#settings.ackTimeoutMs }),
      ...others,
    ];
    // Without the signal: a claim that is committed while the subscription closes must be known, to be released.
    const { succeeded, revision } = await kv.txn({ compare: [unchanged], success });
    if (!succeeded) return undefined;
    this.#claims.set(position, revision);
    return {
      ...{ data: JSON.parse(pending.text) as unknown, id: position, revision: revisionAt(position) },
      attempt: pending.attempts,
      ack: async (opts) => {
        const checked = callOptions(opts);
        const keys = [this.#pendingKey(position), this.#claimKey(position)];
        await kv.txn({ success: keys.map((key) => kv.op.delete(key)) }, checked);
        this.#claims.delete(position);
      },
      nack: async (opts) => {
        const { delayMs = 0, ...limits } = callOptions(opts, ['delayMs']);
        await this.#nack(position, revision, integerIn(delayMs, 'delayMs', 0, 86_400_000), limits);
      },
    };
  }

  /** Ends the claim of a message that the application never received, without counting the attempt. */
  async #undoClaim({ id, attempt, data }: TopicMessage<unknown>, claim: number, opts: CallOptions): Promise<void> {
    const { kv } = this.#place;
    const key = this.#claimKey(id);
    const pending: Pending = { attempts: attempt - 1, text: JSON.stringify(data) };
    const success = [kv.op.put(this.#pendingKey(id), JSON.stringify(pending), this.#ttl), kv.op.delete(key)];
    await kv.txn({ compare: [kv.cmp.modRevision(key, '==', claim)], success }, opts);
  }

  /** Ends a claim now or after a delay, unless it has already ended. */
  async #nack(position: Position, claim: number, delayMs: number, opts: CallOptions): Promise<void> {
    const { kv } = this.#place;
    const key = this.#claimKey(position);
    const end = delayMs === 0 ? kv.op.delete(key) : kv.op.put(key, '', { ttlMs: Math.max(delayMs, ttlMsMin) });
    await kv.txn({ compare: [kv.cmp.modRevision(key, '==', claim)], success: [end] }, opts);
  }
}
