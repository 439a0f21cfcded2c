import { onTestFinished } from 'vitest';
import { openPeer, type Peer, type PeerOptions } from '../../src/index.js';

/** A ready single-member cluster that closes with the test. */
export async function openSolo(name = 'a', options: Partial<PeerOptions> = {}): Promise<Peer> {
  const peer = await openPeer({ name, dataDir: ':memory:', cluster: { id: 'shop', solo: true }, ...options });
  onTestFinished(() => peer.close());
  await peer.ready();
  return peer;
}

/** The sum of the series that have these labels; for a histogram, of their counts. Undefined if there is none. */
export async function read(
  peer: Pick<Peer, 'metrics'>,
  name: string,
  labels: Record<string, string> = {},
): Promise<number | undefined> {
  const { samples } = (await peer.metrics()).metrics[`coterie_${name}`]!;
  const values = [...samples]
    .filter((sample) => Object.entries(labels).every(([label, text]) => sample.labels[label] === text))
    .map((sample) => ('value' in sample ? sample.value : sample.count));
  return values.length === 0 ? undefined : values.reduce((sum, value) => sum + value);
}

/** Options of `expect.poll` that hold on a busy machine. */
export const patiently = { timeout: 20_000, interval: 10 };
