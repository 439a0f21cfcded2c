// A member joins, and may be killed and restarted meanwhile. A member leaves or is removed, and must stop with that
// reason. A member is killed for good and removed, before or after its replacement joins. The leader is demoted and
// promoted again. The cluster stays within one member of its initial size.
import type { Rest } from './link-faults.js';
import type { Processes } from './processes.js';
import type { Random } from './random.js';

const memberFaults = ['joined', 'join killed', 'left', 'removed', 'replaced', 'demoted'] as const;
/** A change of the membership. */
export type MemberFault = (typeof memberFaults)[number];

export const isMemberFault = (fault: string): fault is MemberFault => memberFaults.includes(fault as MemberFault);

/** Addresses beyond the founders': one to grow, and one for a replacement that joins before its predecessor leaves. */
export const sparePlaces = 2;
const votersMin = 3;
const votersMax = 9;
/** The delay between the moment a joining process listens and its SIGKILL. */
const joiningMs = [0, 400] as const;
const demotedMs = [500, 3_000] as const;

/** Keeps the cluster within one member of its initial size, by turning a join into a leave or the reverse. */
export function withinSize(fault: MemberFault, { members, founders }: Processes): MemberFault {
  if (fault === 'joined' || fault === 'join killed')
    return members.length < Math.min(votersMax, founders.length + 1) ? fault : 'left';
  if (fault === 'left' || fault === 'removed')
    return members.length > Math.max(votersMin, founders.length - 1) ? fault : 'joined';
  return fault;
}

/**
 * Changes the membership. Any process other than the victim may make the call, including a remote client.
 *
 * @param tell receives the names of the affected members, just before the change
 * @returns the members that it has started. They may still be joining when the next fault begins.
 */
export async function changeMembers(
  { processes, random }: { readonly processes: Processes; readonly random: Random },
  fault: MemberFault,
  victim: string,
  rest: Rest,
  tell: (...names: readonly string[]) => void,
): Promise<readonly string[]> {
  const change = async (kind: 'promote' | 'demote' | 'remove'): Promise<void> => {
    const caller = random.pick(processes.awake(processes.names).filter((name) => name !== victim));
    await processes.ask(caller, 'change', { kind, name: victim });
  };
  if (fault === 'joined' || fault === 'join killed') {
    const name = processes.addMember();
    tell(name);
    processes.start(name);
    if (fault === 'joined') return [name];
    await processes.listening(name);
    await rest(joiningMs);
    await processes.kill(name);
    processes.start(name);
    return [name];
  }
  if (fault === 'replaced') {
    const joinFirst = processes.members.length < votersMax && random.nextInt(2) === 0;
    const name = processes.addMember();
    tell(victim, name);
    await processes.kill(victim);
    if (joinFirst) {
      processes.start(name);
      await processes.ready(name);
    }
    await change('remove');
    processes.dropMember(victim);
    if (!joinFirst) processes.start(name);
    return [name];
  }
  tell(victim);
  if (fault === 'demoted') {
    await change('demote');
    await rest(demotedMs);
    await change('promote');
    return [];
  }
  await (fault === 'left' ? processes.ask(victim, 'leave') : change('remove'));
  const reason = await processes.ask(victim, 'stopped');
  if (reason !== fault) throw new Error(`${victim} should have stopped as '${fault}', but stopped as '${reason}'`);
  await processes.close(victim);
  processes.dropMember(victim);
  return [];
}
