import type { EngineStream, TracedCommit, TracedWrite } from '@coterie/kv';

/** Log entries that wait for the reader. Later ones are dropped. */
const unreadMax = 4_096;

/** Carries the leader's traced writes across the engine boundary, grouped by log entry. It has one reader. */
export class CommitFeed implements EngineStream<TracedCommit> {
  #unread: (TracedCommit & { readonly writes: TracedWrite[] })[] = [];
  #wake: (() => void) | undefined;
  #closed = false;

  add(member: string, index: number, write: TracedWrite): void {
    if (this.#closed) return;
    const last = this.#unread.at(-1);
    if (last?.index === index) last.writes.push(write);
    else if (this.#unread.length < unreadMax) this.#unread.push({ member, index, writes: [write] });
    this.#wake?.();
  }

  async next(): Promise<readonly TracedCommit[] | undefined> {
    // An entry is applied synchronously, so all its writes have been added when this resumes.
    if (this.#unread.length === 0 && !this.#closed) await new Promise<void>((resolve) => (this.#wake = resolve));
    const commits = this.#unread;
    this.#unread = [];
    return commits.length === 0 ? undefined : commits;
  }

  close(): void {
    this.#closed = true;
    this.#wake?.();
  }
}
