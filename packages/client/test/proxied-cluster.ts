import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { freePort } from '@coterie/examples/free-ports';
import type { Watch } from '@coterie/kv';
import { openPeer, type Peer } from '@coterie/peer';
import { onTestFinished, vi } from 'vitest';
import { connect, type Client } from '../src/index.js';

/** A TCP proxy on loopback that can lose answers, reset its connections and refuse new ones. */
export class Gate {
  url = '';
  answers = true;
  refused = 0;
  answerBytes = 0;
  /** Delays each new connection. */
  delayMs = 0;
  #open = true;
  readonly #sockets = new Set<net.Socket>();

  static async to(port: number): Promise<Gate> {
    const gate = new Gate();
    const server = net.createServer((near) => {
      near.on('error', () => undefined);
      if (gate.delayMs === 0) gate.#accept(near, port);
      else setTimeout(() => gate.#accept(near, port), gate.delayMs);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    gate.url = `ws://127.0.0.1:${(server.address() as net.AddressInfo).port}`;
    onTestFinished(() => {
      gate.cut();
      server.close();
    });
    return gate;
  }

  cut(): void {
    this.#open = false;
    for (const socket of this.#sockets) socket.destroy();
    this.#sockets.clear();
  }

  /** Stops reading from members for a while, as a congested link does. */
  async congest(during: () => Promise<unknown>): Promise<void> {
    const far = [...this.#sockets].filter((_, at) => at % 2 === 1);
    for (const socket of far) socket.pause();
    await during();
    for (const socket of far) socket.resume();
  }

  heal(): void {
    this.#open = this.answers = true;
  }

  #accept(near: net.Socket, port: number): void {
    if (!this.#open) {
      this.refused++;
      near.destroy();
      return;
    }
    const far = net.connect(port, '127.0.0.1');
    this.#sockets.add(near.on('close', () => far.destroy()));
    this.#sockets.add(far.on('error', () => undefined).on('close', () => near.destroy()));
    near.setNoDelay().pipe(far.setNoDelay());
    far.on('data', (data: Buffer) => {
      this.answerBytes += data.length;
      if (this.answers) near.write(data);
    });
  }
}

/** A member, with one gate at the address that it advertises and one that only clients use. */
export interface GatedMember {
  peer: Peer;
  readonly advertised: Gate;
  readonly front: Gate;
  readonly dataDir: string;
  reopen(): Promise<void>;
}

const id = 'gated';

/** Starts the only voter, or with `joins` a learner. */
export async function gatedMember(joins?: GatedMember, open = openPeer): Promise<GatedMember> {
  const port = await freePort();
  const [advertised, front] = [await Gate.to(port), await Gate.to(port)];
  const dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-gated-'));
  const common = { dataDir, listen: { port }, requestTimeoutMs: 5_000 };
  const start = (): Promise<Peer> =>
    open(
      joins === undefined
        ? { ...common, name: 'a', cluster: { id, peers: { a: advertised.url } } }
        : {
            ...common,
            name: 'b',
            advertise: advertised.url,
            cluster: { id, join: [joins.advertised.url], learner: true },
          },
    );
  const member: GatedMember = {
    ...{ peer: await start(), advertised, front, dataDir },
    reopen: async () => {
      member.peer = await start();
    },
  };
  onTestFinished(async () => {
    await member.peer.close();
    fs.rmSync(dataDir, { recursive: true, force: true, maxRetries: 5 });
  });
  await member.peer.ready();
  return member;
}

export async function clientOf(members: readonly GatedMember[], open = connect): Promise<Client> {
  const client = await open({ urls: members.map(({ front }) => front.url), cluster: { id } });
  onTestFinished(() => client.close());
  return client;
}

/** The values that a watch delivers, `synced`, and the code of the error that ends it. */
export function collect(watch: Watch): string[] {
  const seen: string[] = [];
  const read = async (): Promise<void> => {
    for await (const { kind, events } of watch) {
      if (kind === 'synced') seen.push(kind);
      for (const event of events) seen.push(event.type === 'put' ? event.entry.value : 'deleted');
    }
  };
  read().catch((error: unknown) => seen.push((error as { code: string }).code));
  return seen;
}

export function eventually(check: () => unknown): Promise<unknown> {
  return vi.waitFor(check, { timeout: 15_000, interval: 10 });
}
