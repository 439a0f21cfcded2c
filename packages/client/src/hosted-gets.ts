import { CoterieError, fromPlainError, toPlainError } from '@coterie/errors';
import type { CallControl, GetRequest, KvEngine } from '@coterie/kv';
import { Deadlines } from '@coterie/session';
import type { ClientPorts, MemberLink } from './ports.js';

type Answer = Awaited<ReturnType<KvEngine['get']>>;

/** As many as a member starts for a connection in one event-loop iteration. The rest of a burst is paced there. */
const pendingMax = 256;

/**
 * Runs the gets of a shared peer's host on the peer itself, which saves two messages each. The caller sees no
 * difference: each takes an event-loop iteration, has the errors of a message, and fails when its connection closes.
 * The value is not copied here, because every codec copies it.
 */
export class HostedGets {
  readonly #ports: ClientPorts;
  /** The link of the pending gets, and their timeouts. */
  #used: { readonly link: MemberLink; readonly deadlines: Deadlines } | undefined;
  #pending = 0;
  #nextTurn: Promise<void> | undefined;

  constructor(ports: ClientPorts) {
    this.#ports = ports;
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
      // A linearizable read waits for the member's next iteration. A loop of others would block timers and sockets.
      const answer =
        request.consistency === 'linearizable'
          ? engine.get(request, control)
          : this.#yield().then(() => engine.get(request, control));
      answer.then(
        (value) => {
          this.#pending--;
          resolve(value);
        },
        (error: unknown) => {
          this.#pending--;
          void this.#yield().then(() => reject(fromPlainError(toPlainError(error))));
        },
      );
      return undefined;
    });
  }

  #deadlinesOf(link: MemberLink): Deadlines {
    if (this.#used?.link === link) return this.#used.deadlines;
    const deadlines = new Deadlines(this.#ports.clock, true);
    const message = 'the engine closed before it answered';
    void link.closed.then(() => deadlines.close(new CoterieError('ERR_CLOSED', { message })));
    this.#used = { link, deadlines };
    return deadlines;
  }

  #yield(): Promise<void> {
    return (this.#nextTurn ??= new Promise((resolve) => {
      this.#ports.scheduler.defer(() => {
        this.#nextTurn = undefined;
        resolve();
      });
    }));
  }
}
