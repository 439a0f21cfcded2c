import { CoterieError } from '@coterie/errors';
import type { MemberChange } from '@coterie/peer';
import type { Member } from '@coterie/peer/parts';
import type { NodeId } from '@coterie/raft';
import type { SimMember } from '../sim-member.js';
import { isDialable } from './address-transport.js';
import { votes, type Configuration } from './conf-history.js';
import type { MembershipWorld } from './membership-world.js';

/** A membership call. `leave` is called on the member that it names. */
export type Request = MemberChange | { readonly kind: 'leave'; readonly name: string };
export type Outcome = 'acknowledged' | 'refused' | 'unknown';

interface Call {
  readonly request: Request;
  readonly caller: SimMember;
  /** The index of the latest configuration when the call began. */
  readonly fromIndex: number;
  outcome: Outcome | undefined;
  /** After an unknown outcome: the highest id that existed then. The call must not affect later members. */
  lastId: NodeId;
  /** A call that may give the member a vote was open at the same time. */
  contested: boolean;
}

const kinds = ['add', 'promote', 'demote', 'remove', 'update', 'leave'] as const;
const promoting = ['promote', 'add'] as const;

/** Makes the operator's calls, checks their results, and records which changes were asked for. */
export class CallLedger {
  /** Members that must stay learners until they are promoted by hand. */
  readonly learners = new Set<NodeId>();
  readonly #world: MembershipWorld;
  readonly #calls: Call[] = [];

  constructor(world: MembershipWorld) {
    this.#world = world;
    world.counts.declare([
      ...kinds.map((kind) => `${kind} acknowledged`),
      'call refused',
      'call refused with ERR_CONFLICT',
      'call with unknown outcome',
      'bad URL refused',
    ]);
    world.events.on('death', (member) => {
      for (const call of this.#calls) if (call.caller === member && call.outcome === undefined) this.#lose(call);
    });
  }

  get hasOpenCall(): boolean {
    return this.#calls.some(({ outcome }) => outcome === undefined);
  }

  /** Whether a call of one of these kinds may take effect on this member now. */
  isAsked(asked: readonly Request['kind'][], { id, name }: Pick<Member, 'id' | 'name'>): boolean {
    return this.#callsOf(asked, name).some(
      ({ outcome, lastId }) => outcome === undefined || (outcome === 'unknown' && id <= lastId),
    );
  }

  /** Whether a call of one of these kinds may ever have taken effect on this name. */
  wasAsked(asked: readonly Request['kind'][], name: string): boolean {
    return this.#callsOf(asked, name).some(({ outcome }) => outcome !== 'refused');
  }

  /** Whether the address in a record may come from an `update` or an `add`. */
  wasSet({ name, url }: Member): boolean {
    return this.#callsOf(['update', 'add'], name).some(({ request }) => 'url' in request && request.url === url);
  }

  /** Never settles if the caller's process dies. */
  async call(caller: SimMember, request: Request, timeoutMs: number): Promise<Outcome> {
    const call = this.#begin(caller, request);
    try {
      if (request.kind === 'leave') await caller.engine.leave(null, { timeoutMs });
      else await caller.engine.changeMembers(request, { timeoutMs });
      if (!caller.dead) this.#acknowledged(call);
    } catch (error) {
      if (!caller.dead) this.#failed(call, error);
    }
    this.#world.note(`${request.kind} ${request.name} ${call.outcome}`);
    return call.outcome ?? 'unknown';
  }

  #callsOf(asked: readonly Request['kind'][], name: string): readonly Call[] {
    return this.#calls.filter(({ request }) => request.name === name && asked.includes(request.kind));
  }

  #begin(caller: SimMember, request: Request): Call {
    const { confs } = this.#world;
    const { name, kind } = request;
    if (kind === 'promote' || kind === 'add') {
      for (const member of confs.records.values()) if (member.name === name) this.learners.delete(member.id);
      for (const demotion of this.#callsOf(['demote'], name)) demotion.contested = true;
    }
    const contested = this.isAsked(promoting, { name, id: Infinity });
    const call = { request, caller, fromIndex: confs.latest?.index ?? 0, outcome: undefined, lastId: 0, contested };
    if (!caller.dead) this.#calls.push(call);
    return call;
  }

  #acknowledged(call: Call): void {
    const world = this.#world;
    const { request, fromIndex } = call;
    call.outcome = 'acknowledged';
    world.counts.add(`${request.kind} acknowledged`);
    const during = world.confs.since(fromIndex);
    if (!during.some((each) => shows(each, request)))
      world.report(`call result: ${JSON.stringify(request)} succeeded at ${call.caller.name}, but never took effect`);
    if (request.kind !== 'demote' || 'leaving' in request || call.contested) return;
    // With several ids during the call, it is not known which of them was demoted.
    const ids = new Set(
      during.flatMap(({ members }) => members.filter((m) => m.name === request.name).map((m) => m.id)),
    );
    if (ids.size === 1) for (const id of ids) this.learners.add(id);
  }

  #failed(call: Call, error: unknown): void {
    const world = this.#world;
    const { request } = call;
    if (!(error instanceof CoterieError)) {
      world.report(`call result: ${JSON.stringify(request)} failed with ${String(error)}`);
      return;
    }
    // `leave` has several steps, and its error describes only the last one.
    const refused =
      request.kind !== 'leave' && (error.outcome === 'not-applied' || error.code === 'ERR_INVALID_ARGUMENT');
    if (!refused) {
      this.#lose(call);
      return;
    }
    call.outcome = 'refused';
    world.counts.add('call refused');
    if (error.code === 'ERR_CONFLICT') world.counts.add('call refused with ERR_CONFLICT');
    if ('url' in request && !isDialable(request.url)) world.counts.add('bad URL refused');
  }

  #lose(call: Call): void {
    call.outcome = 'unknown';
    call.lastId = Math.max(0, ...this.#world.confs.records.keys());
    this.#world.counts.add('call with unknown outcome');
  }
}

/** Whether a configuration is what the request asks for. */
function shows({ conf, members }: Configuration, request: Request): boolean {
  const named = members.filter(({ name }) => name === request.name);
  switch (request.kind) {
    case 'add':
    case 'update':
      return named.some(({ url }) => url === request.url);
    case 'promote':
      return named.some(({ id }) => votes(conf, id));
    case 'demote':
      return named.length > 0 && named.every(({ id }) => !conf.voters.includes(id));
    case 'remove':
    case 'leave':
      // A joint configuration still has the records of outgoing voters.
      return named.every(({ id }) => !conf.voters.includes(id) && !conf.learners.includes(id));
  }
}
