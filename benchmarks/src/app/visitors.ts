import http from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { runTurn, type Admit, type TurnLimit, type TurnResult } from '../method/turn-limit.js';
import { traffic } from './setups.js';

const responseMsMax = 30_000;

const randomBelow = (bound: number): number => Math.floor(Math.random() * bound);

const onEachConnection = (work: () => Promise<void>): Promise<unknown> =>
  Promise.all(Array.from({ length: traffic.connections }, work));

/** Of 100 requests, 10 change the cart, 5 add a job, 2 acquire a lock, and 83 read a cached product. */
function routeOf(serial: number): readonly [method: string, path: string] {
  if (serial % 10 === 0) return ['POST', `/cart/${randomBelow(traffic.products)}`];
  if (serial % 20 === 3) return ['POST', '/emails'];
  if (serial % 50 === 7) return ['POST', '/checkout'];
  return ['GET', `/products/${randomBelow(traffic.products)}`];
}

/** The users of one running shop. Each stays with one worker, as behind a sticky load balancer. */
export class Visitors {
  readonly #ports: readonly number[];
  readonly #agent = new http.Agent({ keepAlive: true, timeout: responseMsMax });
  readonly #cookies: string[] = [];
  readonly #latenciesMs: number[] = [];
  #started = 0;
  /** The requests that have succeeded, without the logins. */
  succeeded = 0;
  jobsAccepted = 0;
  /** The number of failed requests, by cause. */
  readonly failures: Record<string, number> = {};

  constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  /** @throws Error if a login fails */
  async logIn(signal: AbortSignal): Promise<void> {
    let next = 0;
    await onEachConnection(async () => {
      for (let user = next++; user < traffic.users; user = next++) {
        signal.throwIfAborted();
        const { headers } = await this.#send(user, 'POST', `/login/user${user}`);
        this.#cookies[user] = headers['set-cookie']?.[0]?.split(';')[0] ?? '';
      }
    });
  }

  /** Each connection sends its next request when it has a response. */
  saturate(limit: TurnLimit): Promise<TurnResult> {
    const drive = (admit: Admit): Promise<unknown> =>
      onEachConnection(async () => {
        while (admit()) await this.#visit();
      });
    return runTurn(limit, drive, () => this.succeeded);
  }

  /** Requests start on schedule, whether or not earlier ones have finished, which avoids coordinated omission. */
  followSchedule(limit: TurnLimit): Promise<TurnResult> {
    const timedVisit = async (): Promise<void> => {
      const sentMs = performance.now();
      await this.#visit();
      this.#latenciesMs.push(performance.now() - sentMs);
    };
    const drive = async (admit: Admit): Promise<unknown> => {
      const firstMs = performance.now();
      const visits: Promise<void>[] = [];
      while (admit()) {
        visits.push(timedVisit());
        const waitMs = firstMs + (1_000 * visits.length) / traffic.scheduledPerSec - performance.now();
        if (waitMs > 0) await sleep(waitMs);
      }
      return Promise.all(visits);
    };
    return runTurn(limit, drive, () => this.succeeded);
  }

  /** The latencies of the scheduled requests since the last call. */
  takeLatenciesMs(): number[] {
    return this.#latenciesMs.splice(0);
  }

  close(): void {
    this.#agent.destroy();
  }

  async #visit(): Promise<void> {
    const [method, path] = routeOf(this.#started++);
    try {
      await this.#send(randomBelow(traffic.users), method, path);
      this.succeeded++;
      if (path === '/emails') this.jobsAccepted++;
    } catch (error) {
      const cause = `${method} /${path.split('/')[1]!}: ${(error as Error).message}`;
      this.failures[cause] = (this.failures[cause] ?? 0) + 1;
    }
  }

  /** Waits for the whole body, because express-session holds back its last byte until the store has answered. */
  #send(user: number, method: string, path: string): Promise<http.IncomingMessage> {
    const port = this.#ports[user % this.#ports.length];
    const headers = { cookie: this.#cookies[user] ?? '' };
    return new Promise((resolve, reject) => {
      const request = http.request({ host: '127.0.0.1', port, method, path, headers, agent: this.#agent });
      request.on('response', (response) => {
        const status = response.statusCode!;
        response.on('end', () => (status < 300 ? resolve(response) : reject(new Error(`status ${status}`))));
        response.on('error', reject).resume();
      });
      request.on('timeout', () => request.destroy(new Error(`no response within ${responseMsMax} ms`)));
      request.on('error', reject).end();
    });
  }
}
