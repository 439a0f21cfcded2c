import type { Profiler } from 'node:inspector';
import { describe, expect, it } from 'vitest';
import { stageMicros } from '../src/budget/stage-profile.js';

const packages = 'file:///x/packages';
const [apply, session] = [`${packages}/mvcc/build/apply`, `${packages}/mvcc/build/session`];
const [store, command] = [`${packages}/store/build`, `${packages}/kv/build/command`];
const [ahead, checkpoints] = ['reading ahead', 'checkpoints, history, LevelDB'];

/** The stages of one sample of this stack, the outermost frame first. */
function stages(...urls: string[]): readonly string[] {
  const nodes = ['', ...urls].map((url, i): Profiler.ProfileNode => ({
    id: i + 1,
    callFrame: { functionName: i === 0 ? '(root)' : 'f', scriptId: '0', url, lineNumber: 0, columnNumber: 0 },
    ...(i === urls.length ? {} : { children: [i + 2] }),
  }));
  const last = nodes.length;
  return Object.keys(stageMicros({ nodes, startTime: 0, endTime: 1, samples: [last, last], timeDeltas: [0, 500] }));
}

describe('the stage of a profile sample', () => {
  it('comes from the innermost frame that maps to a stage', () => {
    expect(stages(`${apply}/state/entry-apply.js`, `${store}/memory/memtable.js`, '')).toEqual(['memtable and cache']);
    expect(stages('node:fs')).toEqual(['Node and the system']);
  });

  it.each(['images/disk-image.js', 'level/classic-ordered-store.js', 'memory/record-checksum.js'])(
    'is read-ahead for %s at any depth below a prefetch or point read',
    (file) => {
      for (const reader of ['prefetch', 'point-reads']) {
        const above = [`${store}/read/${reader}.js`, `${store}/images/disk-image.js`, ''];
        expect(stages(...above, `${store}/${file}`)).toEqual([ahead]);
      }
      expect(stages(`${store}/checkpoint/write-checkpoint.js`, `${store}/${file}`)).toEqual([checkpoints]);
    },
  );

  it("is the caller's stage for command codecs", () => {
    const decoding = [`${command}/decode.js`, `${command}/request-codec.js`, `${command}/byte-reader.js`];
    expect(stages(`${apply}/state/entry-commands.js`, ...decoding)).toEqual(['apply']);
    expect(stages(`${session}/proposer.js`, ...decoding)).toEqual(['call: checks, session, answer']);
  });
});
