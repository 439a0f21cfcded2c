import { CoterieError, fromPlainError, toPlainError } from '@coterie/errors';
import type { CallControl, GetRequest, KvClock, KvEngine } from '@coterie/kv';
import { Deadlines } from '@coterie/session';
import type { MemberLink } from './ports.js';

type Answer = Awaited<ReturnType<KvEngine['get']>>;

/** As many as a member starts for a connection in one event-loop iteration. The rest of a burst is paced there. */
const pendingMax = 256;
/** Larger answers count against the limits of the connection, so that a burst of them is not decoded at once. */
const smallBytes = 4 * 1024;

/**
 * Runs the gets of a shared peer's host on the peer itself, which saves up to two messages each. The caller sees no
 * difference: each takes an event-loop iteration, overtakes no message, has the errors of one, and fails when its
 * connection closes. The value is not copied here, because every codec copies it.
 */
export class HostedGets {
  readonly #clock: KvClock;
  /** The link of the pending gets, and their timeouts. */
  #used: { readonly link: MemberLink; readonly deadlines: Deadlines } | undefined;
  #pending = 0;

  constructor(clock: KvClock) {
    this.#clock = clock;
  }

  /**
   * @param control the caller's. Without a timeout of its own, the member needs no deadline for the read of the store
   * @param rest has the timeout that remains
   * @returns undefined if the get has to be sent
   */
  get(link: MemberLink, request: GetRequest, control: CallControl, rest: CallControl): Promise<Answer> | undefined {
    const engine = link.hosted;
    // `Deadlines` can end only calls that have a timeout.
    if (engine === undefined || this.#pending >= pendingMax || rest.timeoutMs === 0) return undefined;
    return this.#deadlinesOf(link).run<Answer>('a get', rest, 0, (resolve, reject) => {
      this.#pending++;
      engine.get(request, control).then(
        (answer) => {
          this.#pending--;
          const bytes = answer.entry?.value.length ?? 0;
          // Only a linearizable read has waited for an iteration. A loop of others would block timers and sockets.
          const mayPass = request.consistency === 'linearizable' && bytes <= smallBytes && link.hosted !== undefined;
          if (mayPass) resolve(answer);
          else link.asMessage!(bytes, () => resolve(answer));
        },
        (error: unknown) => {
          this.#pending--;
          link.asMessage!(0, () => reject(fromPlainError(toPlainError(error))));
        },
      );
      return undefined;
    });
  }

  #deadlinesOf(link: MemberLink): Deadlines {
    if (this.#used?.link === link) return this.#used.deadlines;
    const deadlines = new Deadlines(this.#clock, true);
    const message = 'the engine closed before it answered';
    void link.closed.then(() => deadlines.close(new CoterieError('ERR_CLOSED', { message })));
    this.#used = { link, deadlines };
    return deadlines;
  }
}
