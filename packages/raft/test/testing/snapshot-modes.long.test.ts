import { describe, expect, it } from 'vitest';
import { MemoryNetwork, type Transport } from '../../src/index.js';
import { transportSuite, type TransportSuiteOptions } from '../../src/testing/index.js';
import { changed } from './broken.js';

type SendSnapshot = Transport['sendSnapshot'];
type Mode = TransportSuiteOptions['snapshots'];

/** What the port asks of a transport that carries no snapshots. */
const failsAtOnce: SendSnapshot = () => Promise.resolve('failed');

/** Reads the whole snapshot and sends it to nobody. */
const saysOk: SendSnapshot = async (_to, _meta, source, { signal }) => {
  for (let at = 0; at < source.size && !signal.aborted; at += 65_536) await source.read(at, 65_536);
  return signal.aborted ? 'failed' : 'ok';
};

const ignoresAbort: SendSnapshot = () => Promise.resolve('ok');
const rejects: SendSnapshot = () => Promise.reject(new Error('no snapshots here'));

/** Runs what the suite has on snapshots. @returns the names of the tests by what came of them */
async function outcomes(sendSnapshot: SendSnapshot | undefined, snapshots: Mode) {
  const network = new MemoryNetwork();
  const make = async (): Promise<Transport> => {
    const transport = network.transport();
    return sendSnapshot === undefined ? transport : changed(transport, { sendSnapshot });
  };
  const suite = transportSuite(make, () => undefined, { snapshots });
  const tests = suite.tests.filter(({ name }) => name.includes('snapshot'));
  expect(tests).toHaveLength(5);
  const settled = await Promise.allSettled(tests.map(({ run }) => run()));
  const failed = tests.filter((_, i) => settled[i]?.status === 'rejected').length;
  const skipped = suite.skipped.length;
  expect(suite.skipped.every(({ reason }) => reason === 'this transport carries no snapshots')).toBe(true);
  return { passed: tests.length - failed - skipped, failed, skipped };
}

describe('the five snapshot tests of the transport suite, by the mode in its snapshots option', () => {
  it.concurrent.each<[string, SendSnapshot | undefined, Mode, Awaited<ReturnType<typeof outcomes>>]>([
    ['delivers snapshots, mode unset: all pass', undefined, undefined, { passed: 5, failed: 0, skipped: 0 }],
    ['delivers snapshots, mode required: all pass', undefined, 'required', { passed: 5, failed: 0, skipped: 0 }],
    ['delivers snapshots, mode none: 1 fails, 4 are skipped', undefined, 'none', { passed: 0, failed: 1, skipped: 4 }],
    ['fails every transfer, mode unset: all are skipped', failsAtOnce, undefined, { passed: 0, failed: 0, skipped: 5 }],
    ['fails every transfer, mode required: all fail', failsAtOnce, 'required', { passed: 0, failed: 5, skipped: 0 }],
    [
      'fails every transfer, mode none: 1 passes, 4 are skipped',
      failsAtOnce,
      'none',
      { passed: 1, failed: 0, skipped: 4 },
    ],
    ['fakes success, mode unset: all are skipped', saysOk, undefined, { passed: 0, failed: 0, skipped: 5 }],
    ['fakes success, mode required: all fail', saysOk, 'required', { passed: 0, failed: 5, skipped: 0 }],
    ['fakes success, mode none: 1 fails, 4 are skipped', saysOk, 'none', { passed: 0, failed: 1, skipped: 4 }],
    [
      'ignores an abort, mode unset: 1 fails, 4 are skipped',
      ignoresAbort,
      undefined,
      { passed: 0, failed: 1, skipped: 4 },
    ],
    [
      'rejects its promise, mode unset: 2 fail, 3 are skipped',
      rejects,
      undefined,
      { passed: 0, failed: 2, skipped: 3 },
    ],
  ])('for a transport that %s', async (_what, sendSnapshot, mode, expected) => {
    expect(await outcomes(sendSnapshot, mode)).toEqual(expected);
  });
});
