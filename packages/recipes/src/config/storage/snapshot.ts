import { hasCode, invalidWrite } from '@coterie/errors';
import type { GetOptions } from '@coterie/kv';
import type { Deadline } from '../../kernel/call.js';
import type { Context } from '../context.js';
import { configLimits } from '../limits.js';
import { decodeAuditEntry } from './audit-entry.js';
import { entriesOf } from './pages.js';
import {
  damaged,
  decodeDraft,
  decodeHead,
  decodeRelease,
  emptyHead,
  type DraftRecord,
  type Head,
  type ReleaseRef,
  type StoredRelease,
} from './records.js';

/** A namespace at one revision of the store. */
export class Snapshot {
  readonly revision: number;
  /** The stored head; undefined if there is none. */
  readonly text: string | undefined;
  head: Head;
  readonly #context: Context;
  readonly #deadline: Deadline;

  constructor(context: Context, deadline: Deadline, revision: number, text: string | undefined) {
    this.#context = context;
    this.#deadline = deadline;
    this.revision = revision;
    this.text = text;
    this.head = text === undefined ? emptyHead : decodeHead(context.keys.head, text);
  }

  /** The options for a further read at this revision. */
  readOptions(): GetOptions {
    return { ...this.#deadline.rest(), revision: this.revision };
  }

  /** A release, if it is stored. @throws CoterieError ERR_CORRUPT */
  async release(version: number | undefined): Promise<StoredRelease | undefined> {
    if (version === undefined || version === 0) return undefined;
    const { kv, keys } = this.#context;
    const entry = await kv.get(keys.release(version), this.readOptions());
    return entry && decodeRelease(entry.key, entry.value);
  }

  /** As `release`, with a damaged release treated as missing: a rollback has to get past it. */
  async intactRelease(version: number | undefined): Promise<StoredRelease | undefined> {
    return this.release(version).catch((error: unknown) => {
      if (hasCode(error, 'ERR_CORRUPT')) return undefined;
      throw error;
    });
  }

  /** A release that the caller named. @throws CoterieError ERR_INVALID_ARGUMENT if it is not stored */
  async requested(argument: string, version: number): Promise<StoredRelease> {
    const release = await this.release(version);
    if (release !== undefined) return release;
    const reason = version > this.head.latest ? 'does not exist' : 'is no longer stored';
    throw invalidWrite(argument, `names release ${version} of '${this.#context.name}', which ${reason}`);
  }

  /** A release that the head refers to. @throws CoterieError ERR_CORRUPT if it is not stored */
  async referenced({ version, hash }: ReleaseRef): Promise<StoredRelease> {
    const release = await this.release(version);
    if (release?.info.hash === hash) return release;
    const { keys } = this.#context;
    throw damaged(keys.release(version), `was deleted or replaced: roll back, or delete '${keys.head}' and publish`);
  }

  /** The main release. */
  async current(): Promise<StoredRelease | undefined> {
    return this.head.current && this.referenced(this.head.current);
  }

  async draft(name: string): Promise<DraftRecord | undefined> {
    const { kv, keys } = this.#context;
    const entry = await kv.get(keys.draft(name), this.readOptions());
    return entry && decodeDraft(entry.key, entry.value);
  }

  /** The saved drafts, with only the keys of their edits: all the values together could fill the heap. */
  async drafts(): Promise<(Omit<DraftRecord, 'edits' | 'sequence'> & { keys: string[] })[]> {
    const { kv, keys } = this.#context;
    const drafts = [];
    for await (const { key, value } of entriesOf(kv, keys.drafts, configLimits.drafts, () => this.readOptions())) {
      const { sequence, edits, ...info } = decodeDraft(key, value);
      drafts.push({ ...info, keys: Object.keys(edits).sort() });
    }
    return drafts;
  }

  /** Rebuilds the counters of a deleted head, so that the next write overwrites no release and no audit entry. */
  async recoverHead(): Promise<void> {
    const { kv, keys } = this.#context;
    const stored = await kv.range({ prefix: keys.releases }, { ...this.readOptions(), keysOnly: true });
    const releases = stored.entries
      .map(({ key }) => Number(key.slice(keys.releases.length)))
      .filter(Number.isSafeInteger);
    const { entries } = await kv.range({ prefix: keys.audits }, { ...this.readOptions(), reverse: true, limit: 1 });
    const last = entries[0] && decodeAuditEntry(entries[0].key, entries[0].value);
    const latest = Math.max(releases.at(-1) ?? 0, last?.to ?? 0);
    this.head = { ...emptyHead, sequence: last?.sequence ?? 0, auditHash: last?.hash ?? '', latest, releases };
  }
}

/** Runs `read` on a linearizable snapshot, and again on a newer one if compaction removes its revision meanwhile. */
export async function withSnapshot<T>(
  context: Context,
  deadline: Deadline,
  read: (snapshot: Snapshot) => T | Promise<T>,
): Promise<T> {
  const { kv, keys } = context;
  for (let attempt = 1; ; attempt++) {
    try {
      // Unlike get(), a range read also returns the store's revision when the key is absent.
      const { revision, entries } = await kv.range({ gte: keys.head, lte: keys.head }, deadline.rest());
      return await read(new Snapshot(context, deadline, revision, entries[0]?.value));
    } catch (error) {
      const compacted = hasCode(error, 'ERR_COMPACTED');
      if (!compacted || attempt === configLimits.attempts) throw error;
    }
  }
}

/** The highest version that the namespace had before its head was created, as far as the store's history reaches. */
export async function highestRemoved({ kv, keys }: Context, signal: AbortSignal): Promise<number> {
  const created = (await kv.get(keys.head, { signal }))?.createRevision ?? 0;
  let highest = 0;
  for (let fromRevision = 1; fromRevision < created; fromRevision++) {
    try {
      for await (const { revision, events } of kv.watch(keys.head, { fromRevision, prev: true, signal })) {
        if (revision >= created) return highest;
        // Not decoded, because a head is also deleted when it is damaged.
        for (const { prev } of events)
          highest = Math.max(highest, Number(/"latest":(\d+)/.exec(prev?.value ?? '')?.[1] ?? 0));
      }
      break;
    } catch (error) {
      if (!hasCode(error, 'ERR_COMPACTED')) throw error;
      fromRevision = Math.max(fromRevision, error.compactRevision);
    }
  }
  return highest;
}
