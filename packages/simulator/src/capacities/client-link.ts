import { EventEmitter } from 'node:events';
import type { MemberLink } from '@coterie/client';
import { connectEngine, serveEngine, type EnginePort } from '@coterie/kv';
import { ClientHandler, type PeerEngine } from '@coterie/peer/parts';
import { memberPortLimits, memberSurface, type MemberEngine } from '@coterie/session';
import type { Flow } from './flow.js';
import type { Machine } from './machine.js';
import { dial } from './shaped-transport.js';

/** As in `SocketPort`, a member confirms an upload while it arrives. */
const confirm = { bytes: 8 * 1024, ms: 50 };

/** About the size of a message in MessagePack. */
export function packedBytes(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return 2 + value.length;
  if (Array.isArray(value)) return value.reduce<number>((sum, each) => sum + packedBytes(each), 1);
  if (typeof value !== 'object' || value === null) return 3;
  return Object.entries(value).reduce((sum, [name, each]) => sum + 1 + name.length + packedBytes(each), 1);
}

class ShapedPort extends EventEmitter implements EnginePort {
  readonly packs = true;
  other!: ShapedPort;
  #closed = false;

  constructor(readonly flow: Flow) {
    super();
  }

  postMessage(message: unknown): void {
    const { other } = this;
    if (!this.#closed) this.flow.send(packedBytes(message), () => other.#closed || other.emit('message', message));
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.flow.send(1, () => this.other.close());
    this.emit('close');
  }

  ref(): void {}

  unref(): void {}
}

/** Connects a remote client's machine to a member. */
export async function dialMember(from: Machine, to: Machine, member: PeerEngine, url: string): Promise<MemberLink> {
  const [out, back] = await dial(from, to);
  const [near, far] = [new ShapedPort(out), new ShapedPort(back)];
  [near.other, far.other] = [far, near];
  let [bytesRead, unconfirmed, confirmedMs] = [0, 0, 0];
  back.onPacket = (bytes) => (bytesRead += bytes);
  out.onPacket = (bytes) => {
    if ((unconfirmed += bytes) < confirm.bytes || to.time.now - confirmedMs < confirm.ms) return;
    [unconfirmed, confirmedMs] = [0, to.time.now];
    back.send(2, () => undefined);
  };
  const options = { surface: memberSurface, limits: memberPortLimits };
  serveEngine<MemberEngine>(new ClientHandler(member), far, options);
  const connection = connectEngine<MemberEngine>(near, options);
  return {
    url,
    member: member.status.name,
    engine: connection.engine,
    closed: connection.closed,
    get bytesRead() {
      return bytesRead;
    },
    get backlogBytes() {
      return out.backlogBytes;
    },
    close: () => connection.close(),
  };
}
