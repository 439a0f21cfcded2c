import type { SessionEvent } from '@coterie/session';
import { expect, it, vi } from 'vitest';
import { RemoteSession } from '../src/remote-session.js';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A session and the member that tells of it. */
function world(): { readonly session: RemoteSession; readonly tell: (events: readonly SessionEvent[]) => void } {
  let tell: (events: readonly SessionEvent[]) => void = () => undefined;
  const stream = { next: () => new Promise((resolve) => (tell = resolve)), close: () => undefined };
  const link = { engine: { session: () => stream, submit: () => undefined } };
  const pool = { current: link, listen: () => undefined, onLeader: () => undefined, link: () => Promise.resolve(link) };
  const session = new RemoteSession(pool as never, { clock: { now: () => 0 } } as never, () =>
    Promise.reject(new Error()),
  );
  return { session, tell: (events) => tell(events) };
}

it('sends its request to open a session without waiting for the first stream event', async () => {
  const sent: unknown[] = [];
  const stream = { next: () => new Promise(() => undefined), close: () => undefined };
  const engine = {
    session: (request: unknown) => (sent.push(request), stream),
    submit: (request: unknown) => sent.push(request),
  };
  const link = { engine };
  const pool = { current: link, listen: () => undefined, onLeader: () => undefined, link: () => Promise.resolve(link) };
  const session = new RemoteSession(pool as never, { clock: { now: () => 0 } } as never, () =>
    Promise.reject(new Error()),
  );
  const commands = [new Uint8Array(8)];
  const again = () => session.submit(commands);
  session.follow({ session: 0, open: 1, nonce: 'n', leaderChanged: again } as never);
  again();
  await turn();
  expect(sent).toEqual([{}, { commands }]);
});

it('reports a refused session open to the proposer, so that it can retry soon', async () => {
  const { session, tell } = world();
  const answers: unknown[] = [];
  const opened = (...answer: unknown[]) => answers.push(answer);
  session.follow({ session: 0, open: 1, nonce: 'n', leaderChanged: () => undefined, opened } as never);
  session.submit([new Uint8Array(8)]);
  await turn();
  tell([{ kind: 'refused', sequence: 0, reason: 'noLeader' }]);
  await turn();
  expect(answers).toEqual([['n', undefined]]);
});

it('attaches to the next member if a connection is already lost when it is announced', async () => {
  let announce!: (link: unknown) => void;
  const pool = { current: undefined as unknown, listen: (fn: typeof announce) => (announce = fn), onLeader: vi.fn() };
  const session = new RemoteSession(pool as never, { logger: { debug: vi.fn() } } as never, vi.fn());
  session.follow({ session: 1, open: 0, nonce: 'n' } as never);
  const lost = vi.fn(() => {
    throw new Error('the engine is closed');
  });
  const next = vi.fn(() => ({ next: () => new Promise(() => undefined) }));
  for (const open of [lost, next]) {
    pool.current = { engine: { session: open } };
    announce(pool.current);
    // An unhandled rejection would fail the test run here.
    await turn();
    expect(open).toHaveBeenCalledOnce();
  }
});
