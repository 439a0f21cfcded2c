import { useEffect, useState } from 'preact/hooks';
import type { ActionResults, Actions, Reads } from '../src/protocol.js';

/** A failed call. `status` is 0 if the member did not answer. */
export class ApiError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** `changed`: an action has ended, so views reload. `unauthorized`: the session has ended. */
export const apiEvents = new EventTarget();

export function listen(target: EventTarget, type: string, listener: (event: Event) => void): () => void {
  target.addEventListener(type, listener);
  return () => target.removeEventListener(type, listener);
}

/** Longer than the handler's own timeouts, whose errors are more specific. */
const callTimeoutMs = 15_000;
const drainTimeoutMs = 125_000;

export async function post<T>(name: string, input: object, timeoutMs = callTimeoutMs): Promise<T> {
  const response = await fetch(`console-api/${name}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'x-coterie-console': '1' },
    body: JSON.stringify(input),
    signal: AbortSignal.timeout(timeoutMs),
  }).catch(() => undefined);
  const body = (await response?.json().catch(() => undefined)) as { message?: string } | undefined;
  if (response?.ok === true && body !== undefined) return body as T;
  if (response?.status === 401 && name !== 'sign-in' && name !== 'session')
    apiEvents.dispatchEvent(new Event('unauthorized'));
  if (response !== undefined && body?.message !== undefined) throw new ApiError(response.status, body.message);
  // A proxy or a middleware has answered instead of the console.
  if (response?.ok === false && response.status < 500)
    throw new ApiError(response.status, `the server refused the request with status ${response.status}`);
  throw new ApiError(0, 'the member does not answer');
}

export const read = <N extends keyof Reads>(name: N, input: Reads[N][0]): Promise<Reads[N][1]> => post(name, input);

type ResultOf<N> = N extends keyof ActionResults ? ActionResults[N] : unknown;

export async function act<N extends keyof Actions>(name: N, input: Actions[N]): Promise<ResultOf<N>> {
  try {
    return await post(name, input, name === 'drain-queue' ? drainTimeoutMs : callTimeoutMs);
  } catch (error) {
    if (!(error instanceof ApiError) || error.status !== 0) throw error;
    throw new ApiError(0, 'the member did not answer. The change may have been applied: check before you retry.');
  } finally {
    apiEvents.dispatchEvent(new Event('changed'));
  }
}

/** The latest result of a read. `data` remains while later attempts fail for a transient reason. */
export interface Live<T> {
  readonly data?: T | undefined;
  readonly error?: ApiError | undefined;
}

/** An expensive read is repeated less often, so that an open page takes a bounded share of the member's time. */
const pausePerMs = 3;
const pauseMsMax = 10_000;

/** Repeats a read while the page is visible. */
export function useRead<N extends keyof Reads>(
  name: N,
  input: Reads[N][0],
  { everyMs = 1_000, timeoutMs = callTimeoutMs, paced = true } = {},
): Live<Reads[N][1]> {
  const request = JSON.stringify([name, input]);
  const [state, setState] = useState<Live<Reads[N][1]> & { request?: string }>({});
  useEffect(() => {
    let timer: number | undefined;
    let round = 0;
    const load = async (): Promise<void> => {
      clearTimeout(timer);
      const [own, startMs] = [++round, performance.now()];
      const result: Live<Reads[N][1]> = await post<Reads[N][1]>(name, input, timeoutMs).then(
        (data) => ({ data }),
        (error: unknown) => ({ error: error as ApiError }),
      );
      if (own !== round) return;
      const keeps = result.error !== undefined && result.error.status !== 403;
      setState((last) => ({ request, data: keeps && last.request === request ? last.data : undefined, ...result }));
      const pauseMs = paced ? Math.min(pauseMsMax, (performance.now() - startMs) * pausePerMs) : 0;
      if (!document.hidden) timer = setTimeout(() => void load(), Math.max(everyMs, pauseMs));
    };
    void load();
    const stops = [
      listen(apiEvents, 'changed', () => void load()),
      listen(document, 'visibilitychange', () => void (document.hidden || load())),
    ];
    return () => {
      round++;
      clearTimeout(timer);
      for (const stop of stops) stop();
    };
  }, [request]);
  return state.request === request ? state : {};
}
