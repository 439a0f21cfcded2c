/** Folders below `packages/store/build`, files by how their names begin, whose work is checkpoints. */
const checkpoints =
  'checkpoint|history|level/(?!hedged|thread-pool)|ordered|images|memory/(record-checksum|content)|read/content';
const reading =
  'store/build/(read/(prefetch|point-reads)|level/(hedged|thread-pool))|mvcc/build/apply/state/entry-prefetch';

/** Codecs belong to who asked for them: a call encodes a command, apply decodes it. */
const ofCaller = /\/(kv\/build\/command\/(decode|encode|byte-\w+|\w+-codec)|store\/build\/memory\/record-codec)\./;

const checkpointing = 'checkpoints, history, LevelDB';
const readingAhead = 'reading ahead';

/** Where a part of the work belongs, by the first pattern that its file's address matches. */
const stages: readonly (readonly [stage: string, pattern: RegExp])[] = [
  ['clients of the benchmark', /\/benchmarks\/dist\//],
  ['frames and sockets', /\/transport-ws\/build\/|\/node_modules\/(ws|msgpackr)\/|^node:(net|internal\/stream)/],
  ['raft: driver and core', /\/raft\/build\//],
  ['log: encoding, hand-over', /\/wal\/build\/|^node:internal\/(worker|per_context\/messageport)/],
  [checkpointing, new RegExp(`/store/build/(${checkpoints})|/node_modules/(classic|abstract)-level/`)],
  [readingAhead, new RegExp(`/(${reading})`)],
  ['memtable and cache', /\/store\/build\//],
  ['watches', /\/mvcc\/build\/(apply\/)?watch\//],
  ['apply', /\/mvcc\/build\/(apply|machine|session\/duplicate-filter)/],
  ['call: checks, session, answer', /\/(kv|mvcc|coterie|errors|system)\/build\//],
];

/** What V8 calls a sample without a function of JavaScript. */
const pseudo: Readonly<Record<string, string>> = {
  '(garbage collector)': 'garbage collection',
  '(program)': 'Node and the system',
};

/** The stages in the order in which a put meets them, those without a file of ours last. */
export const stageNames: readonly string[] = [...stages.map(([stage]) => stage), ...Object.values(pseudo)];

/**
 * @returns the stage of a frame; undefined where the frame does not say, so that its caller does: an array method, a
 *   buffer's copy, a system call and a codec belong to who asked for them
 */
export function stageOf(url: string): string | undefined {
  if (ofCaller.test(url)) return undefined;
  return stages.find(([, pattern]) => pattern.test(url))?.[0];
}

/**
 * The stage of a stack, from the stages of its frames, the innermost first. What reads ahead reads what checkpoints
 * write, with the same code: within it that code is no checkpoint's.
 */
export function stageOfStack(frames: readonly string[]): string | undefined {
  const [innermost] = frames;
  return innermost === checkpointing && frames.includes(readingAhead) ? readingAhead : innermost;
}

/** The stage of samples without a stack; undefined for those in which nothing was done. */
export function stageWithoutStack(functionName: string): string | undefined {
  return functionName === '(idle)' ? undefined : (pseudo[functionName] ?? 'Node and the system');
}
