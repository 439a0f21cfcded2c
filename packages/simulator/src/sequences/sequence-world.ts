import { DnsSource, type DnsResolver, type PeerParts } from '@coterie/peer/parts';
import type { TransportPeer } from '@coterie/raft';
import { OperationsWorld } from '../operations/operations-world.js';
import type { Intent, Options } from './intent.js';

const port = 7000;
/** A restore accepts other addresses than loopback only with a secret. Nothing is dialed for real. */
const addressOf = (machine: number): string => `ws://127.0.1.${machine}:${port}`;

/** Machines whose addresses and options an operator changes. */
export class SequenceWorld extends OperationsWorld {
  /** Every name that was ever used. */
  readonly intents: Intent[] = [];
  #addresses = 0;

  get members(): readonly Intent[] {
    return this.intents.filter(({ isMember }) => isMember);
  }

  newAddress(): string {
    return addressOf(++this.#addresses);
  }

  /** The addresses that the next machines will get. */
  nextAddresses(count: number): readonly string[] {
    return Array.from({ length: count }, (_, at) => addressOf(this.#addresses + 1 + at));
  }

  /** A machine with a new name and an empty disk. */
  provision(options: Partial<Options> = {}, address = this.newAddress()): Intent {
    const name = this.names[this.intents.length]!;
    const member = { name, address, options: { advertise: address, ...options }, isMember: true };
    this.intents.push(member);
    this.route(address, member);
    return member;
  }

  /** Makes an address lead to a machine, or to none. */
  route(address: string, to: Intent | undefined): void {
    if (to === undefined) this.space.machines.delete(address);
    else this.space.machines.set(address, this.links.get(to.name)!);
  }

  /** The links of a process. Like a real transport, this dials the idle ones too. */
  dial(name: string): readonly TransportPeer[] {
    return this.space.transports.get(this.links.get(name)!)?.dialAll() ?? [];
  }

  protected override optionsOf(name: string): Partial<PeerParts> {
    const { advertise, peers, join, learner, discovery } = this.intents.find((each) => each.name === name)!.options;
    return {
      url: advertise,
      peers: { ...peers },
      learner,
      join: join && (() => join),
      discovery: discovery && { expect: 3, source: new DnsSource(`peers.test:${port}`, this.#resolver) },
    };
  }

  readonly #resolver: DnsResolver = {
    srv: () => Promise.resolve([]),
    addresses: (_, family) =>
      Promise.resolve(family === 6 ? [] : this.members.map(({ address }) => new URL(address).hostname)),
  };
}
