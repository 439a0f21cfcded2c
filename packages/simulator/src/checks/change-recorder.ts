import { CoterieError, hasCode } from '@coterie/errors';
import type { RawEvent } from '@coterie/kv';
import type { SimMember } from '../sim-member.js';
import { ChangeLog } from './change-log.js';

/**
 * Records all changes of a run through a watch in every process, which starts where the record ends. Each member thus
 * reports every revision that it applies, and all must report the same changes.
 */
export class ChangeRecorder {
  readonly log = new ChangeLog();
  readonly #shown = new WeakMap<SimMember, number>();
  readonly #report: (problem: string) => void;
  readonly #onNew: (revision: number, events: readonly RawEvent[]) => void;
  readonly #later: (fn: () => void) => void;

  /**
   * @param later runs a function after a delay, because an unavailable member ends every watch immediately
   * @param onNew called once for each revision, in order
   */
  constructor(
    report: (problem: string) => void,
    later: (fn: () => void) => void,
    onNew: (revision: number, events: readonly RawEvent[]) => void,
  ) {
    this.#report = report;
    this.#later = later;
    this.#onNew = onNew;
  }

  /** The last revision that a process's watch has delivered. */
  shownBy(member: SimMember): number {
    return this.#shown.get(member) ?? 0;
  }

  attach(member: SimMember): void {
    const from = this.log.next;
    const stream = member.engine.watch({
      ranges: [{ start: '' }],
      fromRevision: from,
      prev: false,
      initial: false,
      progress: false,
      overflow: 'resume',
    });
    let next = from;
    const pull = async (): Promise<void> => {
      for (let batches = await stream.next(); batches !== undefined; batches = await stream.next()) {
        if (member.dead) return;
        for (const { kind, revision, events } of batches) {
          this.#shown.set(member, revision);
          if (kind !== 'change') continue;
          // The watch covers all keys, so no revision may be skipped.
          const isNew = revision === next && revision === this.log.next;
          const wrong =
            revision === next ? this.log.add(revision, events) : `revision ${revision} came where ${next} belongs`;
          if (isNew) this.#onNew(revision, events);
          next = revision + 1;
          if (wrong !== undefined) this.#report(`changes: the watch at ${member.name}: ${wrong}`);
        }
      }
    };
    pull().catch((error: unknown) => {
      if (member.dead) return;
      const compacted = hasCode(error, 'ERR_COMPACTED');
      // Clients compact only recorded revisions, so a lagging watch can restart at the end of the record.
      if (compacted && this.log.next > from) this.attach(member);
      // A failed read ends the watch but not the member, and so may a process that is still joining. Retry.
      else if (member.engine.status.state !== 'failed' && isTransient(member, error)) this.#attachLater(member);
      // A member that stops ends its watches with an error.
      else if (compacted || !(error instanceof CoterieError))
        this.#report(`changes: the watch at ${member.name} from ${from} on broke: ${String(error)}`);
    });
  }

  #attachLater(member: SimMember): void {
    this.#later(() => {
      if (!member.dead) this.attach(member);
    });
  }
}

function isTransient(member: SimMember, error: unknown): boolean {
  return error instanceof CoterieError && (error.retryable || member.machine.explains(error));
}
