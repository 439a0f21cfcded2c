import type { AppendBatch, LoadedLog } from '@coterie/raft';
import { SeededRandom, type FuzzTarget } from '@coterie/raft/testing';
import { expect } from 'vitest';
import { MemoryDisk } from '../../src/files/memory-disk.js';
import { headerBytes, lengthAt, recordBytes, sealRecord, segmentName, viewOf } from '../../src/log/format.js';
import { ReplayedLog } from '../../src/log/replayed-log.js';
import { SegmentBytes } from '../../src/log/segment-bytes.js';
import { corrupt, readingSegment } from '../../src/log/segment-reader.js';
import { atOnce } from '../../src/log/steps.js';
import { after, emptyState, expectEntries, isState, type ModelState } from '../log/log-model.js';
import { entry, hardState, LogUnderTest, noConf } from '../log/log-under-test.js';

interface Segment {
  readonly bytes: Uint8Array;
  /** The log after each batch, and where that batch ends. */
  readonly states: readonly { readonly state: ModelState; readonly end: number }[];
}

/** One segment with entries, overwritten ends, marks and hard states, each batch synced before the next one. */
function segment(seed: number): Segment {
  const random = new SeededRandom(seed);
  const disk = new MemoryDisk({ random, schedule: () => undefined });
  const log = new LogUnderTest(disk.files, '/log', { segmentBytes: 65_536 });
  const path = `/log/${segmentName(1)}`;
  const used = (): number => {
    const content = disk.contentOf(path);
    return content.findLastIndex((byte) => byte !== 0) + 1;
  };
  let state = emptyState;
  const states = [{ state, end: used() }];
  for (let at = 0; at < 12; at++) {
    const last = state.start.index + state.entries.length;
    const term = 1 + (at >> 2);
    const conf = { ...noConf, voters: [1, 2, 3], learners: [70_000] };
    const batch: Partial<AppendBatch> =
      at === 6
        ? { snapshot: { index: last + 5, term, conf, size: 9 }, hardState: hardState(term, 2, last + 5) }
        : {
            entries: [entry(last + 1, term, random.nextInt(200)), entry(last + 2, term, 3)],
            hardState: hardState(term, 1, last),
          };
    const full = log.append(batch);
    log.time.run();
    state = after(state, full);
    states.push({ state, end: used() });
  }
  const content = disk.contentOf(path);
  return { bytes: content.slice(0, used() + 64), states };
}

const segments = [1, 2, 3].map(segment);

const windowBytes = 256;

function readFrom(input: Uint8Array, into: Uint8Array, at: number): number {
  const found = input.subarray(at, at + into.length);
  into.set(found);
  return found.length;
}

function load(input: Uint8Array): LoadedLog {
  const replayed = new ReplayedLog(0);
  const changes: (() => void)[] = [];
  // Reads as the loader does, with a window so small that every other record crosses its end.
  const content = new SegmentBytes('fuzzed', input.length, (into, at) => readFrom(input, into, at), windowBytes);
  const reading = readingSegment(
    { path: 'fuzzed', sequence: 1, content, last: true },
    {
      record(type, payload, view) {
        const change = replayed.decode(type, payload, view);
        const refuse = (): never => {
          throw corrupt('fuzzed', 0, `a record of type ${type} cannot be understood`);
        };
        changes.push(change ?? refuse);
      },
      batchEnd() {
        for (const change of changes.splice(0)) change();
      },
    },
  );
  atOnce(reading);
  return replayed.finish();
}

/** Whole batches may be missing at the end, unless a valid record proves that they existed. */
function checkLog(input: Uint8Array, sample: Uint8Array, repaired: boolean): void {
  const loaded = load(input);
  if (repaired) return;
  const { states } = segments.find(({ bytes: content }) => content === sample) as Segment;
  const count = states.findLastIndex(({ state }) => isState(loaded, state, 0));
  if (count === -1) expect.fail('not the log after any number of whole batches');
  const { state, end } = states[count] as Segment['states'][number];
  expectEntries(loaded.entries, state.entries);
  const next = states[count + 2];
  // An intact batch records how far the log was synced. Nothing before that may be missing.
  if (next !== undefined && holds(input, sample, (states[count + 1] as Segment['states'][number]).end, next.end))
    expect.fail(`the log ends at byte ${end} although a later batch is there`);
}

function holds(input: Uint8Array, sample: Uint8Array, from: number, to: number): boolean {
  return input.length >= to && Buffer.compare(input.subarray(from, to), sample.subarray(from, to)) === 0;
}

/** Seals every record again, as far as their lengths lead. */
function sealAgain(input: Uint8Array): void {
  const view = viewOf(input);
  let running = 0;
  for (let at = 0; at + headerBytes <= input.length;) {
    if (lengthAt(view, at) > input.length) return;
    const next = at + recordBytes(lengthAt(view, at));
    if (next > input.length || input[at + 4] === 0) return;
    running = sealRecord(
      input,
      view,
      at,
      { sequence: 1, offset: at },
      Math.min(at, view.getUint32(at + 8, true)),
      running,
    );
    at = next;
  }
}

export const logTarget: FuzzTarget = {
  name: 'log segment',
  share: 15,
  samples: segments.map(({ bytes: content }) => content),
  repair: sealAgain,
  check: checkLog,
};
