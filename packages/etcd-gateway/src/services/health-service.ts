// The gRPC health service and `/health`. Both work without credentials, for load balancers.
import type { CallOptions } from '@coterie/kv';
import type { Peer, PeerStatus } from '@coterie/peer';
import type { Backend, MessageStream } from '../call.js';
import { gatewayError } from '../wire/status.js';
import { alarmsOf, whySecondCluster } from './maintenance-service.js';

interface HealthRequest {
  readonly service: string;
}

const [serving, notServing, serviceUnknown] = [1, 2, 3];
/** How long `/health` waits for its read. */
const probeTimeoutMs = 3_000;

function isJoining({ name, members }: PeerStatus): boolean {
  const own = members.filter((member) => member.name === name);
  return own.length !== 1 || own[0]?.joining === true;
}

const mayServe = (status: PeerStatus): boolean =>
  status.state === 'ready' && !isJoining(status) && whySecondCluster(status) === undefined;

export async function checkHealth({ service }: HealthRequest, { peer }: Backend): Promise<object> {
  if (service !== '') throw gatewayError('NotFound', 'unknown service: use the empty name');
  return { status: await servingStatus(peer, { timeoutMs: probeTimeoutMs }) };
}

export async function watchHealth(stream: MessageStream<HealthRequest>, { peer }: Backend): Promise<void> {
  for await (const { service } of stream.requests) {
    let sent: number | undefined;
    const { signal } = stream;
    for await (const current of peer.statusChanges({ signal })) {
      // The status may not change when the member becomes ready, so the second attempt has no timeout.
      for (const timeoutMs of [probeTimeoutMs, 0]) {
        if (sent === serving && mayServe(current)) break;
        const status = service === '' ? await servingStatus(peer, { timeoutMs, signal }) : serviceUnknown;
        if (status !== sent) await stream.send({ status });
        sent = status;
      }
    }
  }
}

/** Tools take the next member down once this one is healthy. The status alone can be from before a restart. */
async function servingStatus(peer: Peer, control: CallOptions): Promise<number> {
  if (!mayServe(peer.status())) return notServing;
  return peer.ready(control).then(
    () => (mayServe(peer.status()) ? serving : notServing),
    () => notServing,
  );
}

/** Returns why `/health` fails, or undefined. The query takes etcd's `serializable` and `exclude`. */
export async function whyUnhealthy({ peer, engine }: Backend, query: URLSearchParams): Promise<string | undefined> {
  const status = peer.status();
  const alarm = alarmsOf(status).find((each) => !query.getAll('exclude').includes(each));
  if (alarm !== undefined) return `ALARM ${alarm}`;
  const consistency = query.get('serializable') === 'true' ? 'any' : 'linearizable';
  if (consistency === 'linearizable' && status.leader === undefined) return 'RAFT NO LEADER';
  if (consistency === 'linearizable' && whySecondCluster(status) !== undefined) return 'SECOND CLUSTER';
  // This is kubeadm's liveness probe. A member that waits for the others has no store to read, and a restart is no
  // help.
  const isWaiting = (status.state === 'starting' || status.state === 'no-quorum') && isJoining(status);
  if (consistency === 'any' && (isWaiting || status.state === 'rebuilding')) return undefined;
  const control = { timeoutMs: probeTimeoutMs };
  return (consistency === 'any' ? engine.position({ consistency }, control) : peer.ready(control)).then(
    () => undefined,
    () => (isJoining(peer.status()) ? 'JOINING' : 'RANGE ERROR'),
  );
}
