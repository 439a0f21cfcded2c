import type { GatewayHost } from '@coterie/peer/gateway';
import type { Authenticator } from '../access/authenticator.js';
import type { Call, MessageStream, Method } from '../call.js';
import { KvService } from '../kv/kv-service.js';
import type { Settings } from '../options.js';
import { WatchStream } from '../watch/watch-stream.js';
import { schemaOf, type MethodSchema } from '../wire/schema.js';
import type { StatusError } from '../wire/status.js';
import { addMember, listMembers, promoteMember, removeMember, updateMember } from './cluster-service.js';
import { checkHealth, watchHealth } from './health-service.js';
import { grantLease, keepAlive, listLeases, revokeLease, timeToLive } from './lease-service.js';
import { alarms, currentHeader, memberStatus, moveLeader } from './maintenance-service.js';
import { LockService } from './queues/lock-service.js';
import { SnapshotService } from './snapshot-service.js';
import { unimplementedCalls } from './unimplemented.js';

/** A call: its gRPC name, its JSON paths below `/v3/`, its messages and its implementation. */
export type Route = Method & MethodSchema & { readonly name: string; readonly paths: readonly string[] };

/** Calls by the path of one transport. Those that are not served have an error. */
export type Routes = Map<string | undefined, Route | StatusError>;

/** @param call without a package, a call of `etcdserverpb` */
function route(call: string, paths: string | readonly string[], method: Method): Route {
  const name = call.includes('.') ? call : `etcdserverpb.${call}`;
  return { name, paths: [paths].flat(), ...method, ...schemaOf(name) };
}

const unary = (call: string, paths: string | readonly string[], run: (request: never, call: Call) => Promise<object>) =>
  route(call, paths, { unary: run });

const streaming = (
  call: string,
  paths: string | [],
  run: (stream: MessageStream<never>, call: Call) => Promise<void>,
) => route(call, paths, { stream: run });

/**
 * All calls that the gateway knows. The dispatcher has authenticated the caller, except for Auth, Watch and Health.
 *
 * @param stopping aborts when the gateway closes
 */
export function routesOf(
  { engine, accountWatches = Infinity }: GatewayHost,
  { limits, splitDeletes }: Settings,
  authenticator: Authenticator,
  stopping: AbortSignal,
): { readonly grpc: Routes; readonly json: Routes } {
  const kv = new KvService(limits, splitDeletes);
  const snapshots = new SnapshotService();
  const locks = new LockService(engine, stopping);
  const leasePaths = (name: string): string[] => [`lease/${name}`, `kv/lease/${name}`];
  const election = 'v3electionpb.Election';
  const served = [
    unary('KV/Range', 'kv/range', (request, call) => kv.range(request, call)),
    unary('KV/Put', 'kv/put', (request, call) => kv.put(request, call)),
    unary('KV/DeleteRange', 'kv/deleterange', (request, call) => kv.deleteRange(request, call)),
    unary('KV/Txn', 'kv/txn', (request, call) => kv.txn(request, call)),
    unary('KV/Compact', 'kv/compaction', (request, call) => kv.compact(request, call)),
    // As in etcd, a watch stream authenticates when it creates a watch.
    streaming('Watch/Watch', 'watch', (stream, call) => new WatchStream(limits, accountWatches, stream, call).run()),
    unary('Lease/LeaseGrant', 'lease/grant', (request, call) => grantLease(request, call.user())),
    unary('Lease/LeaseRevoke', leasePaths('revoke'), (request, call) => revokeLease(request, call.user())),
    streaming('Lease/LeaseKeepAlive', 'lease/keepalive', keepAlive),
    unary('Lease/LeaseTimeToLive', leasePaths('timetolive'), timeToLive),
    unary('Lease/LeaseLeases', leasePaths('leases'), listLeases),
    unary('Cluster/MemberList', 'cluster/member/list', listMembers),
    unary('Cluster/MemberAdd', 'cluster/member/add', addMember),
    unary('Cluster/MemberRemove', 'cluster/member/remove', removeMember),
    unary('Cluster/MemberUpdate', 'cluster/member/update', updateMember),
    unary('Cluster/MemberPromote', 'cluster/member/promote', promoteMember),
    unary('Maintenance/Status', 'maintenance/status', memberStatus),
    unary('Maintenance/Alarm', 'maintenance/alarm', alarms),
    // The store reclaims space in the background, so there is nothing to do.
    unary('Maintenance/Defragment', 'maintenance/defragment', async () => ({})),
    unary('Maintenance/MoveLeader', 'maintenance/transfer-leadership', moveLeader),
    streaming('Maintenance/Snapshot', 'maintenance/snapshot', (stream, call) => snapshots.snapshot(stream, call)),
    unary('v3lockpb.Lock/Lock', 'lock/lock', (request, call) => locks.lock(request, call.user())),
    unary('v3lockpb.Lock/Unlock', 'lock/unlock', (request, call) => locks.unlock(request, call.user())),
    unary(`${election}/Campaign`, 'election/campaign', (request, call) => locks.campaign(request, call.user())),
    unary(`${election}/Proclaim`, 'election/proclaim', (request, call) => locks.proclaim(request, call.user())),
    unary(`${election}/Leader`, 'election/leader', (request, call) => locks.leader(request, call)),
    unary(`${election}/Resign`, 'election/resign', (request, call) => locks.resign(request, call.user())),
    streaming(`${election}/Observe`, 'election/observe', (stream, call) => locks.observe(stream, call)),
    unary('Auth/AuthStatus', 'auth/status', async (_, call) => {
      return { header: await currentHeader(call), enabled: authenticator.enabled, authRevision: 1 };
    }),
    unary('Auth/Authenticate', 'auth/authenticate', async ({ name, password }, call) => {
      const token = authenticator.login(name, password);
      return { header: await currentHeader(call), token };
    }),
    unary('grpc.health.v1.Health/Check', [], checkHealth),
    streaming('grpc.health.v1.Health/Watch', [], watchHealth),
  ];
  const grpc: Routes = new Map();
  const json: Routes = new Map();
  for (const { name, path, error } of unimplementedCalls()) {
    grpc.set(`/${name}`, error);
    if (path !== '') json.set(path, error);
  }
  for (const each of served) {
    grpc.set(`/${each.name}`, each);
    for (const path of each.paths) json.set(path, each);
  }
  return { grpc, json };
}
