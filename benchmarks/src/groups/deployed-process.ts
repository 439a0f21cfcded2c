import type * as Coterie from 'coterie';
import type { WorkerReply } from '../load/worker-messages.js';

/** What a process of Coterie is started with. Without `member`, it is a remote client. */
export interface StoreOptions {
  /** The module to import as `coterie`. */
  readonly build: string;
  readonly peers: Readonly<Record<string, string>>;
  readonly member?: { readonly name: string; readonly port: number; readonly dataDir: string };
}

/** What a process of a deployment is started with. */
export type ProcessOptions = StoreOptions | { readonly redisPort: number };

interface Opened {
  readonly coterie: typeof Coterie;
  readonly kv: Coterie.Peer | Coterie.Client;
  readonly peer: Coterie.Peer | undefined;
}

/** Opens this process's member, or connects its client. */
export async function openKv({ build, peers, member }: StoreOptions): Promise<Opened> {
  const coterie = (await import(build)) as typeof Coterie;
  const cluster = { id: 'bench', secret: 'the secret of this benchmark' };
  const peer =
    member &&
    (await coterie.openPeer({
      name: member.name,
      dataDir: member.dataDir,
      listen: { port: member.port, host: '127.0.0.1' },
      cluster: { ...cluster, peers },
    }));
  await peer?.ready();
  return { coterie, peer, kv: peer ?? (await coterie.connect({ urls: Object.values(peers), cluster })) };
}

/** Answers the suite's requests until it disconnects. */
export function obeyOrders(obey: (order: never) => Promise<unknown>): void {
  process.on('message', ({ id, request }: { id: number; request: never }) => {
    const reply = (message: WorkerReply): void => void process.send?.(message);
    obey(request).then(
      (result) => reply({ id, result }),
      (error: unknown) => reply({ id, error: String(error) }),
    );
  });
  process.on('disconnect', () => process.exit());
  process.send?.('open');
}
