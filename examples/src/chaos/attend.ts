import { setTimeout as sleep } from 'node:timers/promises';
import { CoterieError, type Client, type Peer } from 'coterie';
import { Workload, type Load } from './clients/workload.js';
import type { Answers, Asked, ProcessOptions, Said, Stopping } from './process-contract.js';
import { ProcessLog } from './process-log.js';

/** A change is refused while another member is still starting, and may time out during an election. */
const transient = ['ERR_CONFLICT', 'ERR_TIMEOUT', 'ERR_NO_LEADER'];
const changeMsMax = 45_000;
const retryMs = 200;

/** To the run, if it is still there. */
export function say(said: Said): void {
  if (process.connected) process.send?.(said, undefined, undefined, () => undefined);
}

/**
 * Does what the run asks of a process, and watches from the start on.
 *
 * @returns those who use the store, who have yet to begin
 */
export function attend(
  { log, originNs, seed, clientsFrom, watchFrom }: ProcessOptions,
  kv: Peer | Client,
  load: Load,
): Workload {
  const clients = new Workload({
    ...{ kv, log: new ProcessLog(log, BigInt(originNs)), seed, clientsFrom, load },
    tell: (holds) => say({ holds }),
  });
  const peer = (): Peer => {
    if ('leave' in kv) return kv;
    throw new Error('a remote client is not a member');
  };
  const answers: { readonly [What in keyof Answers]: (asked: Asked) => Promise<Answers[What]> } = {
    rest: () => clients.rest(),
    read: () => clients.read(),
    mark: () => clients.mark(),
    watched: () => clients.watched(),
    interrupted: () => clients.interrupted(),
    left: () => clients.left(),
    async state() {
      if (!('diagnostics' in kv)) return null;
      const { index, chain } = (await kv.diagnostics()).stateHash;
      return { index, chain };
    },
    members: async () =>
      (await kv.members.list()).map(({ name, voter }) => (voter ? name : `${name} (learner)`)).sort(),
    change: ({ change }) => retried(() => kv.members[change!.kind](change!.name)),
    leave: () => retried(() => peer().leave()),
    stopped: async () => (await peer().closed).reason,
    async close() {
      await kv.close();
      return null;
    },
  };
  const stopped = new Set<number>();
  process.on('message', (message: Asked | Stopping) => {
    if ('stopping' in message) {
      stopped.add(message.stopping);
      return;
    }
    const { id, what } = message;
    answers[what](message).then(
      (result) => {
        say({ id, result });
        // Everything is closed, so the process ends by itself: the run looks whether it does.
        if (what === 'close') process.disconnect();
      },
      (error: unknown) => say({ id, error: String(error) }),
    );
  });
  process.on('disconnect', () => {
    for (const pid of stopped) wakeUp(pid);
    void kv.close();
  });
  clients.watch(watchFrom);
  return clients;
}

async function retried(change: () => Promise<void>): Promise<null> {
  for (const endMs = performance.now() + changeMsMax; ;) {
    try {
      await change();
      return null;
    } catch (error) {
      if (!(error instanceof CoterieError && transient.includes(error.code)) || performance.now() > endMs) throw error;
    }
    await sleep(retryMs);
  }
}

function wakeUp(pid: number): void {
  try {
    process.kill(pid, 'SIGCONT');
  } catch {
    // It is gone.
  }
}
