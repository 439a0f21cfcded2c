/** A closable resource. `close` may return a promise, or take a callback as Node's servers do. */
export type Closing = { close(...args: never[]): unknown } | AsyncDisposable;

/** A `ws` server. Its `close` waits for all clients but does not close them. */
interface WebSocketServerLike {
  readonly clients: Iterable<{ close(code: number): void; terminate(): void }>;
}

function clientsOf(thing: object): WebSocketServerLike['clients'] {
  const { clients, handleUpgrade } = thing as Partial<WebSocketServerLike> & { handleUpgrade?: unknown };
  return clients instanceof Set && typeof handleUpgrade === 'function' ? clients : [];
}

/** The WebSocket close code for a server shutdown (RFC 6455 §7.4.1). */
const goingAway = 1001;
/** A client that has not answered the close within this time is terminated. */
const clientMs = 1000;

/**
 * Closes one resource and resolves when it is closed.
 *
 * A callback is passed only if `close` appears to take one. Some take a `force` flag, and a function would be truthy.
 */
export function closeThing(thing: Closing): Promise<void> {
  for (const client of clientsOf(thing)) client.close(goingAway);
  const timer = setTimeout(() => {
    for (const client of clientsOf(thing)) client.terminate();
  }, clientMs);
  return closed(thing).finally(() => clearTimeout(timer));
}

/** A handle of a shared peer stands for all handles of its process. */
export const wholeOf = (thing: Closing): Closing =>
  (Reflect.get(thing, Symbol.for('coterie.close-at-exit')) as Closing | undefined) ?? thing;

function closed(thing: Closing): Promise<void> {
  return new Promise((resolve, reject) => {
    const done = (error?: Error | null): void => {
      if (error === undefined || error === null || isClosedAlready(error)) resolve();
      else reject(error);
    };
    if (!('close' in thing)) {
      thing[Symbol.asyncDispose]().then(() => done(), reject);
      return;
    }
    const close = thing.close.bind(thing) as (callback?: (error?: Error | null) => void) => unknown;
    const callback = takesCallback(thing);
    const returned = callback ? close(done) : close();
    if (typeof (returned as PromiseLike<unknown> | undefined)?.then === 'function') {
      (returned as PromiseLike<unknown>).then(() => done(), done);
    } else if (!callback) resolve();
  });
}

function takesCallback(thing: Closing & { close(...args: never[]): unknown }): boolean {
  if (typeof (thing as { listening?: unknown }).listening === 'boolean') return true;
  if (typeof (thing as Partial<AsyncDisposable>)[Symbol.asyncDispose] === 'function') return false;
  return thing.close.length > 0 && thing.close.constructor.name !== 'AsyncFunction';
}

/** The application's own handler may have closed it already, which is not an error. */
function isClosedAlready(error: Error): boolean {
  return (error as NodeJS.ErrnoException).code === 'ERR_SERVER_NOT_RUNNING';
}
