import { corruptHistory, peekFrame, readEvent, type EventFrame } from './event-codec.js';
import type { KeyEvent, RevisionEvents } from '../types.js';

/** A frame holds at most one key and two values. A greater length is corrupt, and must not cause an allocation. */
const frameBytesMax = 64 * 1024 * 1024;

type FrameVisitor = (bytes: Uint8Array, at: number, frame: EventFrame) => void;

/**
 * Assembles revisions from a stream of event frames. It checks that no event of a revision is missing, and none of the
 * requested revisions. (Compacted revisions may never have been written.)
 */
export class ChangeAssembler {
  readonly changes: RevisionEvents[] = [];
  /** Bytes of the events in `changes`. */
  bytes = 0;
  readonly #from: number;
  readonly #compacted: number;
  readonly #visit: FrameVisitor | undefined;
  #pending: KeyEvent[] = [];
  #expectSub = 0;
  #revision = 0;

  /**
   * @param from earlier revisions are skipped. With 0, all are taken and only need to increase
   * @param compacted revisions up to this one may be missing, because a recovery has jumped over them
   * @param visit receives each checked frame, and `changes` stays empty
   */
  constructor(from: number, compacted = 0, visit?: FrameVisitor) {
    this.#visit = visit;
    this.#compacted = compacted;
    this.#from = from;
  }

  /** Whether the last frame completed a revision. */
  get whole(): boolean {
    return this.#expectSub === 0;
  }

  /**
   * Takes the whole frames at the front of `bytes`, until it has `enough` bytes of whole revisions.
   *
   * @returns how many bytes were used, and how many the next frame needs
   * @throws CoterieError ERR_CORRUPT
   */
  take(bytes: Uint8Array, enough: number): { readonly used: number; readonly need: number } {
    let at = 0;
    while (!(this.whole && this.bytes >= enough)) {
      const frame = peekFrame(bytes, at);
      if ('need' in frame) {
        if (frame.need > frameBytesMax) throw corruptHistory(`it claims ${frame.need} bytes`);
        return { used: at, need: frame.need };
      }
      if (frame.sub !== this.#expectSub || !this.#follows(frame)) {
        throw corruptHistory(`event ${frame.sub} of revision ${frame.revision} comes after revision ${this.#revision}`);
      }
      this.#revision = frame.revision;
      this.#expectSub = frame.last ? 0 : frame.sub + 1;
      if (this.#visit !== undefined) {
        this.#visit(bytes, at, frame);
      } else if (frame.revision >= this.#from) {
        this.#pending.push(readEvent(bytes, at));
        this.bytes += frame.bytes;
        if (frame.last) this.#close();
      }
      at += frame.bytes;
    }
    return { used: at, need: 0 };
  }

  #follows({ revision, sub }: EventFrame): boolean {
    if (sub > 0) return revision === this.#revision;
    const wanted = this.#from > 0 && this.#revision >= this.#from && revision > this.#compacted + 1;
    return wanted ? revision === this.#revision + 1 : revision > this.#revision;
  }

  #close(): void {
    this.changes.push({ revision: this.#revision, events: this.#pending });
    this.#pending = [];
  }
}
