import { serveEngine, type Logger } from '@coterie/kv';
import { channelSourceSymbol } from '@coterie/kv/parts';
import { memberPortLimits, memberSurface, type MemberEngine } from '@coterie/session';
import { heapLimitBytes } from '@coterie/system';
import type { ClientPort, ClientService, RemoteClient } from '@coterie/transport-ws';
import type { PeerEngine } from '../calls/peer-engine.js';
import type { ClientAccount } from '../options/client-accounts.js';
import { ClientHandler } from './client-handler.js';
import { AccountLoad, ClientReads, type SharedLimits } from './client-reads.js';
import { hostSurface, type HostEngine } from '../calls/host-calls.js';
import { Rights } from './rights.js';
import { endOfRound, TxnRounds } from './txn-rounds.js';

/** Accepts the remote clients of one peer, and gives each connection a {@link ClientHandler}. */
export class ClientServer implements ClientService {
  readonly #accounts: ReadonlyMap<string, ClientAccount>;
  readonly #loads = new Map<string, AccountLoad>();
  readonly #rounds = new Map<string, TxnRounds>();
  readonly #logger: Logger;
  readonly #peersProveSecret: boolean;
  #engine: PeerEngine | undefined;
  #limits: Partial<SharedLimits> = {};

  /** @param peersProveSecret false if a certificate alone authenticates a peer */
  constructor(accounts: Readonly<Record<string, ClientAccount>> = {}, logger: Logger, peersProveSecret = false) {
    this.#peersProveSecret = peersProveSecret;
    this.#accounts = new Map(Object.entries(accounts));
    this.#logger = logger;
  }

  /** Starts serving. Connections that arrive earlier are closed. */
  open(engine: PeerEngine, limits: Partial<SharedLimits>): void {
    this.#limits = limits;
    this.#engine = engine;
  }

  proofOf(name: string): readonly string[] | 'certificate' | undefined {
    const account = this.#accounts.get(name);
    if (account === undefined) return undefined;
    return account.secret === undefined ? 'certificate' : [account.secret].flat();
  }

  accept(port: ClientPort, { name, address, isCertifiedFor }: RemoteClient, ofHost?: HostEngine): void {
    const engine = this.#engine;
    if (engine === undefined) {
      port.close();
      return;
    }
    const account = this.#accounts.get(name);
    const passesAsPeer = this.#peersProveSecret ? undefined : isCertifiedFor;
    const load = this.#loads.get(name) ?? new AccountLoad(heapLimitBytes(), account && this.#limits);
    this.#loads.set(name, load);
    const reads = new ClientReads(load, port, () => engine.replica?.machine.revision ?? Infinity);
    if (account !== undefined && !this.#rounds.has(name))
      this.#rounds.set(name, new TxnRounds(() => endOfRound(engine.replica)));
    const rights = account && new Rights(name, account);
    const handler = new ClientHandler(engine, rights, passesAsPeer, reads, this.#rounds.get(name));
    const hosted: Pick<MemberEngine, 'get'> = {
      get: (request, control) => engine.get(request, control, reads.turns.get),
    };
    if (ofHost !== undefined) port.offer?.({ ...hosted, channels: engine[channelSourceSymbol] });
    const surface = { ...memberSurface, ...(ofHost && hostSurface) };
    serveEngine<MemberEngine>(Object.assign(handler, ofHost), port, {
      surface,
      limits: memberPortLimits,
      hold: reads.hold,
    });
    this.#logger.debug({ client: name, remote: address }, 'client connected');
    port.on('close', () => this.#logger.debug({ client: name, remote: address, why: port.whyClosed }, 'client gone'));
  }
}
