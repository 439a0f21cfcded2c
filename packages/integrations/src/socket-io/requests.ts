import { clearTimeout, setTimeout, systemRandom } from '@coterie/system';

/** An id for a server, by which the others address their replies. */
export const newServerId = (): string => [0, 1, 2].map(() => systemRandom.nextInt(2 ** 30).toString(36)).join('');

/** Receives the acknowledgement of one client. */
export type Ack = (value: unknown) => void;

interface Request {
  /** The servers that have not replied. Undefined until it is known which servers receive the request. */
  missing?: Set<string>;
  readonly values: unknown[];
  readonly result: Promise<unknown[]>;
  readonly end: (error?: Error) => void;
}

/** The requests of one server that wait for the replies of the others. */
export class Requests<Id> {
  readonly #pending = new Map<Id, Request>();
  /** For each broadcast with acknowledgements, its callback and the servers whose clients were counted. */
  readonly #broadcasts = new Map<Id, { readonly ack: Ack; readonly counted: Set<string> }>();
  readonly #timedOut: (timeoutMs: number, missing: number | undefined) => Error;

  constructor(timedOut: (timeoutMs: number, missing: number | undefined) => Error) {
    this.#timedOut = timedOut;
  }

  /**
   * Collects the replies in `values`, until each expected server has replied or departed.
   *
   * @param ack of a broadcast, whose replies are numbers of clients. It is called until the timeout.
   */
  start(id: Id, timeoutMs: number, values: unknown[], ack?: Ack): Promise<unknown[]> {
    let end!: Request['end'];
    const result = new Promise<unknown[]>((resolve, reject) => {
      end = (error) => {
        clearTimeout(timer);
        this.#pending.delete(id);
        if (error === undefined) resolve(values);
        else reject(error);
      };
    });
    const request: Request = { values, result, end };
    const timer = setTimeout(() => end(this.#timedOut(timeoutMs, request.missing?.size)), timeoutMs);
    this.#pending.set(id, request);
    if (ack !== undefined) {
      this.#broadcasts.set(id, { ack, counted: new Set() });
      setTimeout(() => this.#broadcasts.delete(id), timeoutMs).unref();
    }
    return result;
  }

  /** Names the servers that must reply. */
  expect(id: Id, servers: Iterable<string>): void {
    const request = this.#pending.get(id);
    if (request === undefined) return;
    request.missing = new Set(servers);
    if (request.missing.size === 0) request.end();
  }

  /** A server that is starting can reply too, but does not replace an expected one. */
  reply(id: Id, server: string, values: readonly unknown[]): void {
    const request = this.#pending.get(id);
    if (request === undefined) return;
    for (const value of values) request.values.push(value);
    this.#broadcasts.get(id)?.counted.add(server);
    settle(request, server);
  }

  /** Socket.IO only counts acknowledgements, so one from an uncounted client would replace that of another client. */
  acknowledge(id: Id, server: string, value: unknown): void {
    const broadcast = this.#broadcasts.get(id);
    if (broadcast?.counted.has(server)) broadcast.ack(value);
  }

  /**
   * Stops waiting for a server.
   *
   * @param mayHaveMissed whether it can have lost a broadcast while it had clients. Broadcasts then time out
   */
  depart(server: string, { mayHaveMissed }: { readonly mayHaveMissed: boolean }): void {
    for (const [id, request] of this.#pending) if (!mayHaveMissed || !this.#broadcasts.has(id)) settle(request, server);
  }

  fail(id: Id, error: Error): void {
    this.#pending.get(id)?.end(error);
  }

  failAll(error: Error): void {
    for (const { end } of this.#pending.values()) end(error);
  }

  /** Resolves when the requests that are pending now have ended. */
  ended(): Promise<unknown> {
    return Promise.allSettled([...this.#pending.values()].map(({ result }) => result));
  }
}

function settle({ missing, end }: Request, server: string): void {
  missing?.delete(server);
  if (missing?.size === 0) end();
}
