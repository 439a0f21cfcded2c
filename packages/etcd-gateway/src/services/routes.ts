import type { Peer } from '@coterie/peer';
import type { GatewayHost } from '@coterie/peer/gateway';
import type { Authenticator } from '../access/authenticator.js';
import type { User } from '../access/user.js';
import type { Method } from '../call.js';
import { KvService } from '../kv/kv-service.js';
import type { EtcdLimits } from '../options.js';
import { WatchStream } from '../watch/watch-stream.js';
import { ClusterService } from './cluster-service.js';
import type { HealthService } from './health-service.js';
import { LeaseService } from './lease-service.js';
import { MaintenanceService } from './maintenance-service.js';
import { LockService } from './queues/lock-service.js';
import { SnapshotService } from './snapshot-service.js';

/** A call: its gRPC name, its JSON paths below `/v3/`, and its implementation. */
export type Route = Method & { readonly name: string; readonly paths: readonly string[] };

export interface RouteParts {
  readonly peer: Peer;
  readonly host: GatewayHost;
  readonly authenticator: Authenticator;
  readonly health: HealthService;
  readonly limits: EtcdLimits;
  /** Aborts when the gateway closes. */
  readonly stopping: AbortSignal;
  readonly splitDeletes?: boolean;
}

/** @param name without a package, a call of `etcdserverpb` */
function route(name: string, paths: string | readonly string[], method: Method): Route {
  return { name: name.includes('.') ? name : `etcdserverpb.${name}`, paths: [paths].flat(), ...method };
}

/** A unary call that needs an authenticated user. */
function unary(
  name: string,
  paths: string | readonly string[],
  run: (request: never, user: User) => Promise<object>,
): Route {
  return route(name, paths, { unary: (request, call) => run(request, call.user()) });
}

/** All calls that the gateway serves. */
export function routesOf(parts: RouteParts): readonly Route[] {
  const { peer, host, authenticator, health, limits, splitDeletes, stopping } = parts;
  const { engine, accountWatches = Infinity } = host;
  const kv = new KvService(engine, limits, splitDeletes);
  const leases = new LeaseService(engine);
  const cluster = new ClusterService(host, peer);
  const maintenance = new MaintenanceService(engine, peer);
  const snapshots = new SnapshotService(engine, peer);
  const locks = new LockService(engine, leases, stopping);
  const watchParts = { engine, limits, accountWatches, term: () => peer.status().term };
  const leasePaths = (name: string): string[] => [`lease/${name}`, `kv/lease/${name}`];
  return [
    route('KV/Range', 'kv/range', { unary: (request, call) => kv.range(request, call) }),
    route('KV/Put', 'kv/put', { unary: (request, call) => kv.put(request, call) }),
    route('KV/DeleteRange', 'kv/deleterange', { unary: (request, call) => kv.deleteRange(request, call) }),
    route('KV/Txn', 'kv/txn', { unary: (request, call) => kv.txn(request, call) }),
    unary('KV/Compact', 'kv/compaction', (request, user) => kv.compact(request, user)),
    // As in etcd, a watch stream authenticates when it creates a watch.
    route('Watch/Watch', 'watch', { stream: (stream, call) => new WatchStream(watchParts, stream, call).run() }),
    unary('Lease/LeaseGrant', 'lease/grant', (request, user) => leases.grant(request, user)),
    unary('Lease/LeaseRevoke', leasePaths('revoke'), (request, user) => leases.revoke(request, user)),
    route('Lease/LeaseKeepAlive', 'lease/keepalive', {
      stream: (stream, call) => leases.keepAlive(stream, call),
    }),
    route('Lease/LeaseTimeToLive', leasePaths('timetolive'), {
      unary: (request, call) => leases.timeToLive(request, call),
    }),
    route('Lease/LeaseLeases', leasePaths('leases'), { unary: (_, call) => leases.list(call) }),
    unary('Cluster/MemberList', 'cluster/member/list', (request: { linearizable: boolean }) =>
      cluster.list(request.linearizable),
    ),
    route('Cluster/MemberAdd', 'cluster/member/add', { unary: (request, call) => cluster.add(request, call) }),
    unary('Cluster/MemberRemove', 'cluster/member/remove', (request, user) => cluster.remove(request, user)),
    route('Cluster/MemberUpdate', 'cluster/member/update', { unary: (request, call) => cluster.update(request, call) }),
    unary('Cluster/MemberPromote', 'cluster/member/promote', (request, user) => cluster.promote(request, user)),
    unary('Maintenance/Status', 'maintenance/status', (_, user) => maintenance.status(user)),
    unary('Maintenance/Alarm', 'maintenance/alarm', (request) => maintenance.alarm(request)),
    // The store reclaims space in the background, so there is nothing to do.
    unary('Maintenance/Defragment', 'maintenance/defragment', async () => ({})),
    unary('Maintenance/MoveLeader', 'maintenance/transfer-leadership', (request, user) =>
      maintenance.moveLeader(request, user),
    ),
    route('Maintenance/Snapshot', 'maintenance/snapshot', {
      stream: (stream, call) => snapshots.snapshot(stream, call.user()),
    }),
    unary('v3lockpb.Lock/Lock', 'lock/lock', (request, user) => locks.lock(request, user)),
    unary('v3lockpb.Lock/Unlock', 'lock/unlock', (request, user) => locks.unlock(request, user)),
    unary('v3electionpb.Election/Campaign', 'election/campaign', (request, user) => locks.campaign(request, user)),
    unary('v3electionpb.Election/Proclaim', 'election/proclaim', (request, user) => locks.proclaim(request, user)),
    route('v3electionpb.Election/Leader', 'election/leader', { unary: (request, call) => locks.leader(request, call) }),
    unary('v3electionpb.Election/Resign', 'election/resign', (request, user) => locks.resign(request, user)),
    route('v3electionpb.Election/Observe', 'election/observe', {
      stream: (stream, call) => locks.observe(stream, call),
    }),
    route('Auth/AuthStatus', 'auth/status', {
      unary: async () => ({ header: await maintenance.header(), enabled: authenticator.enabled, authRevision: 1 }),
    }),
    route('Auth/Authenticate', 'auth/authenticate', {
      unary: async ({ name, password }: { name: string; password: string }) => {
        const token = authenticator.login(name, password);
        return { header: await maintenance.header(), token };
      },
    }),
    { name: 'grpc.health.v1.Health/Check', paths: [], unary: (request) => health.check(request) },
    { name: 'grpc.health.v1.Health/Watch', paths: [], stream: (stream) => health.watch(stream) },
  ];
}
