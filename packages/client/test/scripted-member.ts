import { setImmediate } from 'node:timers/promises';
import { CoterieError, type ErrorCode } from '@coterie/errors';
import type { EngineStream } from '@coterie/kv';
import { decodeCommand, newestFeatureLevel } from '@coterie/kv/commands';
import { ProcessTime, VirtualTime } from '@coterie/raft/testing';
import {
  memberCapabilities,
  type KeptOutcome,
  type MemberEngine,
  type MemberReport,
  type SessionEvent,
} from '@coterie/session';
import { RemoteEngine, type MemberLink } from '../src/index.js';

export const requestTimeoutMs = 2_000;
export const session = 7;

export const fault = (code: ErrorCode, retryable?: true) =>
  new CoterieError(code, { message: 'injected', ...(retryable && { retryable }) });

export const never = () => new Promise<never>(() => undefined);

/** A stream of the given pages, which then waits for more. An error is thrown, and undefined is the end. */
export class Pages<T> implements EngineStream<T> {
  readonly #pages: (readonly T[] | Error | undefined)[];
  #wake: (() => void) | undefined;

  constructor(...pages: (readonly T[] | Error | undefined)[]) {
    this.#pages = pages;
  }

  push(page: readonly T[] | Error | undefined): void {
    this.#pages.push(page);
    this.#wake?.();
  }

  async next(): Promise<readonly T[] | undefined> {
    if (this.#pages.length === 0) await new Promise<void>((resolve) => (this.#wake = resolve));
    const page = this.#pages.shift();
    if (page instanceof Error) throw page;
    return page;
  }

  close(): void {
    this.push(undefined);
  }
}

/** A client in virtual time, and its only member. The member opens sessions; the test gives all other answers. */
export class ScriptedMember {
  readonly client: RemoteEngine;
  readonly warnings: unknown[] = [];
  /** The sequences of the writes that have arrived. */
  readonly writes: number[] = [];
  report: MemberReport = {
    ...{ name: 'a', state: 'ready', leader: 'a', members: [{ name: 'a', url: 'a', voter: true }] },
    ...{ featureLevel: newestFeatureLevel, history: { uid: 1, revision: 10, compactRevision: 0 } },
    capabilities: memberCapabilities,
  };
  /** The first event of each new connection. */
  sessionState: SessionEvent = { kind: 'state', last: 0, outcomes: [] };
  /** A `CoterieError` refuses the client, and any other error is an outage. */
  dialError: Error | undefined;
  dials = 0;
  readonly #time = new VirtualTime();
  readonly #calls: Partial<MemberEngine>;
  #reports: Pages<MemberReport>[] = [];
  #events = new Pages<SessionEvent>();

  constructor(calls: Partial<MemberEngine>) {
    this.#calls = calls;
    const { clock, turns } = new ProcessTime(this.#time, () => false);
    const warn = (_: object, message?: string) => void this.warnings.push(message);
    const logger = { debug: () => undefined, info: () => undefined, warn, error: warn };
    const lasting = (error: unknown) => (error instanceof CoterieError ? error : undefined);
    this.client = new RemoteEngine(
      { clock, scheduler: turns, random: () => 0.4, logger, lasting, dial: async () => this.#dial() },
      { urls: ['a'], requestTimeoutMs, idleTimeoutMs: 60_000 },
    );
  }

  async pass(ms = 100): Promise<void> {
    let isOver = false;
    this.#time.schedule(ms, () => (isOver = true));
    do await setImmediate();
    while (!isOver && this.#time.step(Infinity));
  }

  /** Lets time pass until a call has ended. @returns its result or its error */
  async end(call: Promise<unknown>): Promise<unknown> {
    let ended: [unknown] | undefined;
    void call.catch((error: unknown) => error).then((value) => (ended = [value]));
    for (let step = 0; step < 100 && ended === undefined; step++) await this.pass();
    return ended === undefined ? 'pending' : ended[0];
  }

  announce(changes: { [K in keyof MemberReport]?: MemberReport[K] | undefined }): Promise<void> {
    this.report = { ...this.report, ...changes } as MemberReport;
    for (const stream of this.#reports) stream.push([this.report]);
    return this.pass();
  }

  restore(): Promise<void> {
    return this.announce({ history: { uid: 2 ** 48, revision: 5, compactRevision: 0 } });
  }

  send(event: SessionEvent): void {
    this.#events.push([event]);
  }

  settle(sequence: number, outcome: KeptOutcome): void {
    this.send({ kind: 'settled', session, sequence, outcome });
  }

  disconnect(dialError?: Error): Promise<void> {
    this.dialError = dialError;
    this.client.pool.current?.close();
    return this.pass();
  }

  #dial(): MemberLink {
    this.dials++;
    if (this.dialError !== undefined) throw this.dialError;
    const engine = {
      news: () => (this.#reports = [new Pages([this.report]), ...this.#reports])[0],
      session: () => (this.#events = new Pages([this.sessionState])),
      submit: ({ commands }) => {
        for (const command of commands.map((bytes) => decodeCommand(bytes))) {
          if (command.kind === 'write') this.writes.push(command.sequence);
          if ('nonce' in command) this.send({ kind: 'opened', nonce: command.nonce, session, last: 0, full: false });
        }
      },
      status: async () => ({}),
      ...this.#calls,
    } as MemberEngine;
    let close!: () => void;
    return { url: 'a', member: 'a', engine, closed: new Promise((resolve) => (close = resolve)), close };
  }
}

export async function connected(calls: Partial<MemberEngine> = {}, report: object = {}): Promise<ScriptedMember> {
  const member = new ScriptedMember(calls);
  member.report = { ...member.report, ...report };
  await member.end(member.client.pool.link('the first connection', {}));
  return member;
}
