import * as commands from '@coterie/kv/commands';
import type { ReplicatedState } from '../../src/apply/state/replicated-state.js';
import type { PlannedCommand, Template } from './plan.js';

const { jobKey, jobOrder, keyAlone, parseJobKey, prefixRange } = commands;
const absentJob = { queue: 'q/', state: 'running', order: jobOrder(0), id: 'x', losses: 0 } as const;
const nth = <T>(items: readonly T[], n: unknown): T | undefined => items[(n as number) % items.length];

export interface ResolvedCommand {
  readonly bytes: Uint8Array;
  /** The request of a complete write, as its caller passed it. */
  readonly request?: commands.WriteRequest;
}

export const openSessions = (state: ReplicatedState): readonly number[] => state.sessions.expired(Infinity, Infinity);

/** Encodes the commands of one entry, as processes that know the state before it would. */
export function resolveEntry(planned: readonly PlannedCommand[], state: ReplicatedState): ResolvedCommand[] {
  const [sessions, sent] = [openSessions(state), new Map<number, number>()];
  return planned.map((command) => {
    const session = nth(sessions, command.session) ?? 1;
    const last = sent.get(session) ?? state.sessions.lastSequence(session);
    const sequence = Math.max(1, last + 1 + (command.ahead ?? 0));
    const acked = Math.max(1, sequence - (command.unacked ?? 0));
    const next = (): [number, number, number] => {
      if (sequence === last + 1) sent.set(session, sequence);
      return [session, sequence, acked];
    };
    switch (command.kind) {
      case 'write':
      case 'truncated': {
        const request = resolve(command.request, state) as commands.WriteRequest;
        const bytes = commands.encodeWrite(...next(), request);
        return command.kind === 'write' ? { bytes, request } : { bytes: bytes.subarray(0, -1) };
      }
      case 'skip':
        return { bytes: commands.encodeSkip(...next()) };
      case 'closeSession':
        return { bytes: commands.encodeCloseSession(...next()) };
      case 'expireLeases':
        return { bytes: commands.encodeExpireLeases(resolve(command.leases, state) as commands.LeaseHandle[]) };
      case 'openSession':
        return { bytes: commands.encodeOpenSession(command.nonce) };
      case 'raiseRevision':
        return { bytes: commands.encodeRaiseRevision(command.by) };
      case 'touch':
        return { bytes: commands.encodeTouch(session, acked) };
      case 'endSession':
        return { bytes: commands.encodeEndSession(session) };
      case 'garbage':
        return { bytes: Uint8Array.of(1, 99, 0) };
    }
  });
}

function resolve(value: unknown, state: ReplicatedState): unknown {
  if (typeof value !== 'object') return value;
  if (Array.isArray(value)) return value.map((each) => resolve(each, state));
  const resolved: Record<string, unknown> = {};
  for (const name in value) {
    if (name.startsWith('$')) return lookUp(name, value as Template, state);
    resolved[name] = resolve((value as Template)[name], state);
  }
  return resolved;
}

function lookUp(name: string, reference: Template, state: ReplicatedState): unknown {
  const argument = reference[name];
  const lease = () => nth([...state.leases.all()], argument) ?? { id: 1, generation: 1 };
  switch (name) {
    case '$bytes':
      return new Uint8Array(argument as number).fill(0x31);
    case '$only':
      return keyAlone(resolve(argument, state) as string);
    case '$revision':
      return Math.max(0, state.revision + (argument as number));
    case '$cursor':
      return (
        state.quotas.uncounted().find(({ prefix }) => prefix === argument)?.range ?? prefixRange(argument as string)
      );
    case '$lease':
      return lease().id;
    case '$handle':
      return { id: lease().id, generation: lease().generation + Number(reference['stale']) };
    case '$keyOf':
      return nth(state.leases.keysOf(lease().id), reference['nth']) ?? `k/${String(reference['nth'])}`;
    default: {
      const keys = [...state.leases.all()].flatMap(({ id }) => state.leases.keysOf(id));
      const jobs = keys.flatMap((key) => parseJobKey(key) ?? []);
      return jobKey({ ...(nth(jobs, argument) ?? absentJob), ...reference });
    }
  }
}
