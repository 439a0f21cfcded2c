import { setTimeout as sleep } from 'node:timers/promises';
import { clientInputs } from './client-inputs.js';
import { gatewayInputs } from './gateway-inputs.js';
import { httpInputs } from './http-inputs.js';
import { Attempt, succeed, type Input } from './input.js';
import { host, type Account, type ServedCluster } from './served-cluster.js';

export const inputs: readonly Input[] = [...gatewayInputs, ...httpInputs, ...clientInputs];

/** The refusal of a caller without credentials. */
const unauthenticated = /user name is empty|not signed in/;

/** Another account connects, writes and reads through each listener, and probes the member. */
async function serveBystander(cluster: ServedCluster): Promise<void> {
  const { etcd, http } = cluster.ports;
  const other = new Attempt(cluster, 'other');
  const client = await cluster.connect('other');
  try {
    await client.put('other', 'value', { timeoutMs: 20_000 });
    await client.range({ prefix: 'other' }, { timeoutMs: 20_000 });
  } finally {
    await client.close();
  }
  const range = { headers: await other.etcdHeaders(), body: '{"key":"b3RoZXI="}' };
  await (await succeed(`http://${host}:${etcd}/v3/kv/range`, range)).text();
  const key = { headers: await other.consoleHeaders(), body: '{"key":"other"}' };
  await (await succeed(`http://${host}:${http}/console/console-api/key`, key)).text();
  await (await succeed(`http://${host}:${http}/livez`, { method: 'GET' })).text();
}

/** How long an expected refusal is waited for. */
const refusalMs = 20_000;

/**
 * Sends an input, and serves a bystander while its connections are open.
 *
 * @returns what the member did wrong, and its refusals
 */
export async function tryInput(
  cluster: ServedCluster,
  input: Input,
  account: Account | undefined,
): Promise<{ readonly faults: readonly string[]; readonly refusals: readonly string[] }> {
  const attempt = new Attempt(cluster, account);
  const faults: string[] = [];
  const failed = (what: string) => (error: unknown) => void faults.push(`${what}: ${String(error)}`);
  const term = await cluster.term();
  await input.send(attempt).catch(failed('the input failed'));
  await serveBystander(cluster).catch(failed('another caller was not served'));
  // On a busy machine, the member may not have reached its limit yet.
  for (let waitedMs = 0; input.refused && waitedMs < refusalMs && [...attempt.refusals].length === 0; waitedMs += 100)
    await sleep(100);
  const refusals = [...attempt.refusals];
  await attempt.end();
  if (term === undefined || (await cluster.term().catch(() => undefined)) !== term)
    faults.push(`the member ${cluster.crash ?? 'lost its leadership'}`);
  if (input.refused === true && refusals.length === 0) faults.push('it was not refused');
  for (const refusal of refusals)
    if (input.limit?.test(refusal) !== true && !(account === undefined && unauthenticated.test(refusal)))
      faults.push(`a refusal names no limit: ${refusal}`);
  return { faults, refusals };
}
