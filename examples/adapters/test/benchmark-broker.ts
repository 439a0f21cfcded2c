// The broker of `npm run bench -- moleculer`. It is here because only this folder has Moleculer installed.
import assert from 'node:assert/strict';
import type { Kv } from 'coterie';
import { ServiceBroker, Transporters, type Context } from 'moleculer';
import { CoterieTransporter } from '../moleculer.js';
import { eventually } from './cluster.js';

type Transport = { kv: Kv } | { port: number; enableAutoPipelining: boolean };

async function startBroker(transport: Transport): Promise<ServiceBroker> {
  const transporter =
    'kv' in transport ? new CoterieTransporter(transport) : new Transporters.Redis({ host: '127.0.0.1', ...transport });
  // Without heartbeats, because the benchmark suspends a system during the turns of the others.
  const broker = new ServiceBroker({ transporter, logger: false, heartbeatInterval: 0 });
  await broker.start();
  return broker;
}

/** Starts a broker with an action that returns its text. */
export async function serveEcho(transport: Transport): Promise<void> {
  const broker = await startBroker(transport);
  broker.createService({ name: 'echo', actions: { text: ({ params }: Context<{ text: string }>) => params.text } });
}

/** Starts a broker that calls this action, once it knows all of its `servers`. */
export async function startEchoCaller(
  transport: Transport,
  servers: number,
): Promise<(text: string) => Promise<unknown>> {
  const broker = await startBroker(transport);
  await eventually(() => assert.equal(broker.registry.getActionEndpoints('echo.text')?.count(), servers));
  return (text) => broker.call('echo.text', { text });
}
