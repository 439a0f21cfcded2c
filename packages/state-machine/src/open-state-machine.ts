import { invalid } from '@coterie/errors';
import { checkDirectory, checkName, checkOptionNames, loggerFor } from '@coterie/kv';
import { diskPorts } from '@coterie/mvcc/parts';
import { completeNodeOptions } from '@coterie/raft';
import { SystemClock, systemRandom, systemTurns, systemWall } from '@coterie/system';
import { WsTransport } from '@coterie/transport-ws';
import { types } from 'node:util';
import type { ReplicatedStateMachine, StateMachineOptions } from './api.js';
import { Member } from './member.js';
import { peersMax } from './roster.js';

/**
 * Opens one member of a replicated state machine. It resolves once the member listens: calls then wait for a leader.
 * `restore` may run before that, and `apply` only afterwards.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT before anything is written; ERR_DATA_DIR_IN_USE, ERR_DATA_DIR_MISMATCH,
 *   ERR_CORRUPT, ERR_STORAGE, ERR_LISTEN
 */
export async function openStateMachine<R>(options: StateMachineOptions<R>): Promise<ReplicatedStateMachine<R>> {
  checkOptions(options);
  const { listen, cluster, dataDir, electionTimeoutMs, apply, snapshot, restore } = options;
  const { tls } = listen;
  const { lagBytes, entryCommands } = options.limits ?? {};
  const logger = loggerFor(options.logger);
  const served = typeof tls === 'object' ? { ...tls, requestCert: (tls.ca ?? tls.caFile) !== undefined } : tls;
  const transport = new WsTransport({
    listen: { ...listen, tls: served },
    tls,
    checkNames: true,
    insecure: cluster.insecure === true,
    secrets: cluster.secret === undefined ? undefined : [cluster.secret].flat(),
    logger,
  });
  for (const address of Object.values(cluster.peers)) transport.checkAddress(address);
  const system = { clock: new SystemClock(), turns: systemTurns, wall: systemWall, random: systemRandom };
  const nodeOptions = completeNodeOptions({ electionTimeoutMs, lagBytes, entryCommands });
  const parts = { ...system, transport, logger, options: nodeOptions };
  // The caller may reuse its object for the next member. A spread alone would drop the methods of a class.
  const functions = { apply: apply.bind(options), snapshot: snapshot.bind(options), restore: restore.bind(options) };
  return Member.open({ ...options, ...functions }, diskPorts(dataDir, undefined), parts);
}

function checkOptions(options: StateMachineOptions<unknown>): void {
  const optional = 'replace electionTimeoutMs requestTimeoutMs limits logger';
  checkObject('', options, `name dataDir cluster listen apply snapshot restore ${optional}`);
  const { name, dataDir, cluster, listen, limits = {}, requestTimeoutMs, replace = false } = options;
  checkObject('cluster.', cluster, 'id peers secret insecure');
  checkObject('listen.', listen, 'port host server path streams tls');
  checkObject('limits.', limits, 'snapshotEntries snapshotBytes lagBytes entryCommands');
  if (listen.tls !== undefined && listen.tls !== 'secret') checkObject('listen.tls.', listen.tls);
  checkName('cluster.id', cluster.id);
  const names = Object.keys(cluster.peers ?? {});
  for (const peer of names) checkName(`cluster.peers.${peer}`, peer);
  if (!names.includes(name) || names.length > peersMax || new Set(Object.values(cluster.peers)).size < names.length)
    throw invalid('cluster.peers', `must list 1 to ${peersMax} peers with different addresses, including '${name}'`);
  const plain = Object.values(cluster.peers).some((address) => /^ws:/i.test(address));
  if (listen.tls === 'secret' && (plain || ('server' in listen && !('setSecureContext' in Object(listen.server)))))
    throw invalid('listen.tls', "'secret' needs wss: addresses, and a port or an HTTPS server");
  checkDirectory('dataDir', dataDir);
  if (typeof replace !== 'boolean') throw invalid('replace', 'must be a boolean');
  for (const each of ['apply', 'snapshot', 'restore'] as const)
    if (typeof options[each] !== 'function' || types.isAsyncFunction(options[each]))
      throw invalid(each, 'must be a synchronous function');
  for (const [each, value = 1] of Object.entries({ ...limits, requestTimeoutMs }))
    if (!Number.isInteger(value) || value < 1 || value > 2 ** 30)
      throw invalid(each, 'must be a whole number from 1 to 2^30');
}

/** @param known the names of its fields, with spaces between them */
function checkObject(prefix: string, value: unknown, known?: string): void {
  if (typeof value !== 'object' || value === null) throw invalid(prefix.slice(0, -1) || 'options', 'must be an object');
  if (known) checkOptionNames(prefix, value, Object.fromEntries(known.split(' ').map((name) => [name, true])));
}
