import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Meter } from '../src/app/meter.js';
import { Visitors } from '../src/app/visitors.js';

const hundred = { ms: 60_000, operations: 100 };
const signal = new AbortController().signal;

/** Visitors of a server that only counts its routes, and refuses one of them. */
async function visit(refused?: string): Promise<{ visitors: Visitors; routes: Record<string, number> }> {
  const routes: Record<string, number> = {};
  const server = http.createServer((request, response) => {
    const route = request.url!.split('/')[1]!;
    routes[route] = (routes[route] ?? 0) + 1;
    response.writeHead(route === refused ? 503 : 200).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { visitors: new Visitors([(server.address() as AddressInfo).port]), routes };
}

describe('the load of the app suite', () => {
  it('has the documented mix', async () => {
    const { visitors, routes } = await visit();
    await visitors.saturate(hundred);
    expect(routes).toEqual({ products: 83, cart: 10, emails: 5, checkout: 2 });
  });

  it('reports the usage between two readings', async () => {
    const { visitors } = await visit();
    const count = async () => ({ jobsRun: visitors.jobsAccepted, cpuUs: undefined, commitIndex: visitors.succeeded });
    const meter = new Meter({ visitors, servers: { count } }, signal);
    await visitors.saturate(hundred);
    await meter.read();
    await visitors.followSchedule({ ...hundred, operations: 5 });
    expect(await meter.read()).toMatchObject({ requests: 5, commits: 5, cpuUs: undefined, latenciesMs: { length: 5 } });
    expect(meter.failures()).toEqual({});
  });

  it.each([
    [4, { 'job never ran': 1 }],
    [7, { 'job ran again': 2 }],
  ])('counts refused requests, and %i runs of 5 jobs, as failures', async (jobsRun, jobFailures) => {
    const { visitors } = await visit('checkout');
    const meter = new Meter({ visitors, servers: { count: async () => ({ jobsRun, cpuUs: 0 }) } }, signal, 0);
    expect(await visitors.saturate(hundred)).toMatchObject({ operations: 98 });
    await meter.read();
    expect(meter.failures()).toEqual({ 'POST /checkout: status 503': 2, ...jobFailures });
  });
});
