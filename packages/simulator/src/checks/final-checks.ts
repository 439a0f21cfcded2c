import type { RawEntry } from '@coterie/kv/commands';
import type { ClientHistory } from '../clients/client-history.js';
import { wholeRange } from '../clients/requests.js';
import type { Settle } from '../run-until.js';
import type { SimMember } from '../sim-member.js';
import type { SimWorld } from '../sim-world.js';

/**
 * Checks that every member's state equals a replay of all changes, whether it came from the log or from snapshots. Call
 * it when the logs are equal and writes have almost stopped.
 */
export async function checkFinalStates(world: SimWorld, settle: Settle): Promise<void> {
  const { recorder, alive } = world;
  const shown = (): boolean => {
    const revision = alive[0]?.engine.replica?.machine.revision ?? 0;
    return (
      recorder.log.next === revision + 1 &&
      alive.every((m) => m.engine.replica?.machine.revision === revision && recorder.shownBy(m) === revision)
    );
  };
  if (!(await settle('a watch everywhere that shows every change', shown))) return;
  for (const member of alive) {
    let found: { readonly revision: number; readonly texts: readonly string[] } | undefined;
    let failed: unknown;
    member.engine.range({ ...wholeRange, range: { start: '' }, consistency: 'serializable' }, {}).then(
      ({ revision, entries }) => {
        const texts = entries.map((e) => `${e.key}@${e.modRevision}=${Buffer.from(e.value).toString()}`);
        found = { revision, texts };
        const fault = quotaFault(member, revision, entries);
        if (fault !== undefined) world.report(fault);
      },
      (error: unknown) => (failed = error),
    );
    if (!(await settle(`a read of everything at ${member.name}`, () => found !== undefined || failed !== undefined)))
      return;
    // An abandoned write may still commit, so each response is compared with the state at its own revision.
    const { revision, texts } = found ?? { revision: 0, texts: [] };
    if (!(await settle(`a watch that shows revision ${revision}`, () => recorder.log.next > revision))) return;
    const expected = [...recorder.log.keys]
      .sort()
      .map((key) => recorder.log.state(key, revision))
      .filter((state) => state !== undefined)
      .map((state) => `${state.key}@${state.revision}=${state.value}`);
    if (found !== undefined && texts.join() === expected.join()) continue;
    const wrong = expected.find((text, i) => text !== texts[i]) ?? texts[expected.length];
    const holds = failed === undefined ? `${texts.length} keys` : (failed as Error).message;
    world.report(
      `final state: ${member.name} holds ${holds}, replay gives ${expected.length}; first other: ${wrong?.slice(0, 60)}`,
    );
  }
}

/**
 * Checks that every member has the same leases, whether they came from the log or from snapshots, and that all leases
 * and their keys expire once renewals have stopped.
 */
export async function checkFinalLeases(world: SimWorld, settle: Settle): Promise<void> {
  if (world.leases.known.length === 0) return;
  const { alive, leases } = world;
  const indices = (): readonly (number | undefined)[] => alive.map(({ engine }) => engine.replica?.node.appliedIndex);
  if (!(await settle('equal logs for their leases', () => new Set(indices()).size === 1))) return;
  const tables = alive.map(({ engine }) =>
    leases.known.flatMap((id) => {
      const lease = engine.replica?.machine.lease(id);
      return lease === undefined ? [] : [`${id}: ${lease.generation} ${lease.ttlMs} ${lease.keys.join()}`];
    }),
  );
  if (new Set(tables.map((table) => table.join('; '))).size !== 1)
    world.report(`lease: members have different ones: ${tables.map((table) => table.join('; ')).join(' / ')}`);
  const over = (): boolean =>
    alive.every(({ engine }) => leases.known.every((id) => engine.replica?.machine.lease(id) === undefined));
  if (!(await settle('an end of every lease', over))) return;
  await settle('an end of every key of a lease', () => leases.leasedKeys === 0);
}

/** The last check: every call has settled, and every member closes without leaving a timer or an open file. */
export async function checkLeaks(world: SimWorld, history: ClientHistory, settle: Settle): Promise<void> {
  const { alive } = world;
  const waiting = (): boolean => alive.some((member) => history.open(member) > 0);
  if (!(await settle('an answer to every call', () => !waiting()))) return;
  let closed = 0;
  for (const { name, engine } of alive) {
    engine.close().then(
      () => closed++,
      (error: unknown) => world.report(`leak: ${name} does not close: ${String(error)}`),
    );
  }
  if (!(await settle('every member closed', () => closed === alive.length))) return;
  for (const { name, process, machine } of alive) {
    if (process.timers > 0) world.report(`leak: ${name} is closed and ${process.timers} of its timers run`);
    if (machine.disk.openFiles > 0)
      world.report(`leak: ${name} is closed and has ${machine.disk.openFiles} files open`);
  }
}

/** A key's overhead besides its name and value. Deliberately not imported from the code under test. */
const numbersBytes = 64;

/** Compares a member's quota usage with a recount. @returns a description of the problem, if there is one */
function quotaFault(member: SimMember, revision: number, entries: readonly RawEntry[]): string | undefined {
  const machine = member.engine.replica?.machine;
  // A write since the read would be in the usage but not in `entries`.
  if (machine?.revision !== revision) return undefined;
  for (const { prefix, used, counting } of machine.quotas()) {
    if (counting) continue;
    let counted = 0;
    for (const { key, value } of entries) {
      if (key.startsWith(prefix)) counted += key.length + value.length + numbersBytes;
    }
    if (counted !== used) return `live bytes: ${member.name} says ${used} of '${prefix}', a count gives ${counted}`;
  }
  return undefined;
}
