import type { KvEngine } from '@coterie/kv';
import type { WriteRequest, WriteResult } from '@coterie/kv/commands';
import type { ClientHost } from './client-host.js';
import type { SimWorld } from '../sim-world.js';

/** Limits every second revoke to part of the leased keys, as for a client with restricted permissions. */
function bounded(request: Extract<WriteRequest, { readonly kind: 'revokeLease' }>): WriteRequest {
  return request.id % 2 === 0 ? request : { ...request, within: [{ start: '', end: 'leased/06' }] };
}

/** Reports all lease requests and responses to the lease ledger, including those of handles. */
export class NotedLeases {
  readonly #world: SimWorld;
  readonly #ttls = new Map<number, number>();

  constructor(world: SimWorld) {
    this.#world = world;
  }

  /** Wraps the engine of a process. */
  engine(member: ClientHost): KvEngine {
    const { engine } = member;
    return {
      write: async (request, control) => {
        const sentMs = this.#world.leases.logTimeMs;
        if (request.kind === 'revokeLease') this.#world.leases.revoking(request.id);
        const result = await engine.write(request.kind === 'revokeLease' ? bounded(request) : request, control);
        if (!member.dead) this.#note(member, request, result, sentMs);
        return result;
      },
      get: (request, control) => engine.get(request, control),
      range: (request, control) => engine.range(request, control),
      iterate: (request) => engine.iterate(request),
      watch: (request) => engine.watch(request),
      lease: (request, control) => engine.lease(request, control),
      leases: (request) => engine.leases(request),
    };
  }

  #note(member: ClientHost, request: WriteRequest, result: WriteResult, sentMs: number): void {
    const { leases, counts } = this.#world;
    if (result.kind === 'grantLease') {
      counts.add('lease granted');
      leases.promised(result.id, member, sentMs, result.ttlMs);
      this.#ttls.set(result.id, result.ttlMs);
    } else if (result.kind === 'attachLease') {
      counts.add('lease attached');
      if (request.kind === 'attachLease' && request.renew) leases.promised(result.id, member, sentMs, result.ttlMs);
    } else if (result.kind === 'renewLeases' && request.kind === 'renewLeases') {
      const lost = new Set(result.lost);
      request.leases.forEach(({ id }, position) => {
        if (lost.has(position)) {
          if (leases.owed(id)) this.#world.report(`lease: ${member.name} was told that ${id} is gone`);
          return;
        }
        counts.add('lease renewed');
        leases.promised(id, member, sentMs, this.#ttls.get(id) ?? 0);
      });
    } else if (result.kind === 'revokeLease') counts.add('lease revoked');
  }
}
