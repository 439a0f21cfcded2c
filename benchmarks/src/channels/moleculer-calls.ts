// Moleculer is not among the root's dependencies, so its brokers come from examples/adapters.
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { Kv } from 'coterie';
import { runTurn, type Admit, type Drive } from '../method/turn-limit.js';
import type { RunLoad } from './traffic.js';

/** A handle, or the options of Moleculer's Redis transporter. */
export type Transport = { readonly kv: Kv } | { readonly port: number; readonly enableAutoPipelining: boolean };

interface Brokers {
  serveEcho(transport: Transport): Promise<void>;
  startEchoCaller(transport: Transport, servers: number): Promise<(text: string) => Promise<unknown>>;
}

const root = new URL('../../../', import.meta.url);
const loadBrokers = () =>
  import(new URL('examples/adapters/dist/test/benchmark-broker.js', root).href) as Promise<Brokers>;

/** Installs Moleculer if it is missing, and compiles the transporter. */
export function prepareMoleculer(): void {
  const script = fileURLToPath(new URL('scripts/adapters.mjs', root));
  execFileSync(process.execPath, [script, '--compile-only'], { stdio: 'inherit' });
}

/** Answers the calls of {@link startCaller}. */
export async function answerCalls(transport: Transport): Promise<void> {
  await (await loadBrokers()).serveEcho(transport);
}

/** Calls the other two processes in rotation, in `inFlight` closed loops. */
export async function startCaller(transport: Transport): Promise<RunLoad> {
  const echo = await (await loadBrokers()).startEchoCaller(transport, 2);
  let serial = 0;
  let finished = 0;
  return ({ bytes, inFlight }, limit) => {
    const loop = async (admit: Admit): Promise<void> => {
      while (admit()) {
        const text = String(serial++).padEnd(bytes, 'x');
        if ((await echo(text)) !== text) throw new Error('a call returned the wrong result');
        finished++;
      }
    };
    const drive: Drive = (admit, clientsMax) =>
      Promise.all(Array.from({ length: Math.min(inFlight, clientsMax) }, () => loop(admit)));
    return runTurn(limit, drive, () => finished);
  };
}
