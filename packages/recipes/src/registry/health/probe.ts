import { connect } from 'node:net';
import { onceAborted } from '@coterie/kv';
import { parseUrl } from '@coterie/system';
import type { RecipeClock } from '../../kernel/system-clock.js';
import type { Probe, Verdict } from './check.js';
import { type HttpResponse, requestHead } from './http-check.js';

const tooManyRequests = 429;

/** The result of one probe. */
export interface Answer {
  readonly verdict: Verdict;
  /** What went wrong, for the log. */
  readonly why?: unknown;
}

/** Runs a check once. Never rejects: an error is a `critical` result. @param over aborts when the check is stopped */
export async function probe(
  { how, timeoutMs }: Probe,
  address: string,
  clock: RecipeClock,
  over: AbortSignal,
): Promise<Answer> {
  const gone = new AbortController();
  const late = new Promise<Answer>((resolve) =>
    onceAborted(gone.signal, () => resolve({ verdict: 'critical', why: `no response within ${timeoutMs} ms` })),
  );
  const timer = clock.setInterval(() => gone.abort(), timeoutMs);
  const unlisten = onceAborted(over, () => gone.abort());
  try {
    return await Promise.race([late, ask(how, address, gone.signal)]);
  } catch (error) {
    return { verdict: 'critical', why: how.type === 'fn' ? error : describe(error) };
  } finally {
    clock.clearInterval(timer);
    unlisten();
    // Closes whatever the probe left open.
    gone.abort();
  }
}

async function ask(how: Probe['how'], address: string, signal: AbortSignal): Promise<Answer> {
  switch (how.type) {
    case 'http':
      return judge(await requestHead(how, signal), how.url);
    case 'tcp':
      await connects(address, how.port, signal);
      return { verdict: 'passing' };
    case 'fn': {
      const result = await how.fn({ signal });
      if (result !== false && result !== 'critical' && result !== 'warning') return { verdict: 'passing' };
      return { verdict: result === 'warning' ? 'warning' : 'critical', why: `the function returned ${String(result)}` };
    }
  }
}

function judge({ status, location }: HttpResponse, url: string): Answer {
  if (status >= 200 && status < 300) return { verdict: 'passing' };
  let why = `HTTP status ${status}`;
  if (status >= 300 && status < 400 && location !== undefined && parseUrl(location, url)) {
    // Leaves out credentials and the query, which may hold a token.
    const { protocol, host, pathname } = new URL(location, url);
    why += `: health checks do not follow redirects (to ${protocol}//${host}${pathname})`;
  }
  return { verdict: status === tooManyRequests ? 'warning' : 'critical', why };
}

/** A network error as one line with its code. For a host with several addresses, the outer error has no message. */
function describe(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(describe).join('; ');
  const { code, message } = error as NodeJS.ErrnoException;
  return code === undefined || message.includes(code) ? message : `${message.trim()} (${code})`;
}

/** @throws the connection error */
function connects(host: string, port: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port });
    socket.once('connect', () => {
      socket.destroy();
      resolve();
    });
    socket.on('error', reject);
    onceAborted(signal, () => socket.destroy());
  });
}
