import type { CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import { onlyKey, replicatedLimits, type WriteRequest, type WriteResult } from '@coterie/kv/commands';
import { Deadlines, remaining, withOutcome } from '@coterie/session';
import { ByteQueue } from '@coterie/store';
import { SystemClock, systemRandom } from '@coterie/system';
import type { GatewayEngine, Positioned } from '../api/gateway-engine.js';
import { leasesOf, needsOf, type Rights } from './rights.js';

/** A write that may read no more than this does not wait. */
const smallReadBytes = 4 * replicatedLimits.valueBytes;
/** By account: larger writes take turns, because all callers share the member's session and would wait behind them. */
const largeWrites = new WeakMap<Rights, ByteQueue>();
/** How long a write may wait for its turn, unless the peer has a `requestTimeoutMs`. */
const defaultWaitMs = 10_000;
const clock = new SystemClock();
const deadlines = new Deadlines(clock);

/** A gateway's authenticated caller. Its writes are authorized by the same rules as those of a `connect()` client. */
export class GatewayUser {
  /** Undefined: full access. */
  readonly rights: Rights | undefined;
  /** Aborts the writes of a call that its client has given up. */
  readonly control: CallControl;
  readonly #engine: GatewayEngine;
  readonly #timeoutMs: number;

  constructor(engine: GatewayEngine, rights?: Rights, control: CallControl = {}, timeoutMs = defaultWaitMs) {
    this.#engine = engine;
    this.rights = rights;
    this.control = control;
    this.#timeoutMs = timeoutMs;
  }

  /** The same user, for one call. */
  until(signal: AbortSignal): GatewayUser {
    return new GatewayUser(this.#engine, this.rights, { signal }, this.#timeoutMs);
  }

  /** @throws CoterieError ERR_PERMISSION, and the errors of a write */
  async write(request: WriteRequest, control: CallControl = this.control): Promise<Positioned<WriteResult>> {
    const { rights } = this;
    if (rights === undefined) return this.#engine.write(request, control);
    await this.authorize(request, control);
    const write = (): Promise<Positioned<WriteResult>> =>
      this.#engine.write(this.#restricted(request, rights), control);
    const { valueBytes, scanBytes, revisionBytes } = replicatedLimits;
    let bytes = 0;
    for (const { role, range } of needsOf(request))
      bytes += onlyKey(range) === undefined ? scanBytes : role === 'read' ? valueBytes : 0;
    if (bytes <= smallReadBytes) return write();
    const queue = largeWrites.get(rights) ?? new ByteQueue(revisionBytes);
    largeWrites.set(rights, queue);
    return queue.run(bytes, write, async (join) => {
      const [timeoutMs, begunMs] = [control.timeoutMs ?? this.#timeoutMs, clock.now()];
      await deadlines
        .run<undefined>('a write behind earlier large ones', control, timeoutMs, (start) =>
          join(() => start(undefined)),
        )
        .catch((error: unknown) => Promise.reject(withOutcome(error as CoterieError, 'not-applied')));
      if (timeoutMs > 0) control = remaining(control, timeoutMs, clock.now() - begunMs);
    });
  }

  /** Checks every key and lease of a request, in both branches of a transaction. @throws CoterieError ERR_PERMISSION */
  async authorize(request: WriteRequest, control: CallControl = this.control): Promise<void> {
    const { rights } = this;
    if (rights === undefined) return;
    rights.check(needsOf(request));
    if (request.kind === 'grantLease') rights.checkNewLease(request.id);
    // All uses in one request are of the same kind, so each lease is checked once.
    for (const use of new Map([...leasesOf(request)].map((each) => [each.id, each])).values()) {
      if (use.use !== 'end' && rights.leases.owns(use.id)) continue;
      const { result } = await this.#engine.lease({ id: use.id }, control);
      rights.checkLease(use, () => result?.keys);
    }
  }

  #restricted(request: WriteRequest, rights: Rights): WriteRequest {
    // The id records the owner. Apply refuses one that is in use.
    if (request.kind === 'grantLease' && request.id === 0)
      return { ...request, id: rights.leases.draw(systemRandom, () => false) };
    if (request.kind !== 'revokeLease') return request;
    // A key may be attached after the check, so apply checks again.
    const within = rights.reach;
    return within === undefined ? request : { ...request, within };
  }
}
