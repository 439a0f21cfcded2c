import { expect, it } from 'vitest';
import { MemoryNetwork } from '../../src/index.js';
import { transportSuite, type Suite, type TransportSuiteOptions } from '../../src/testing/index.js';

function suiteWith(options: TransportSuiteOptions): Suite {
  const network = new MemoryNetwork();
  return transportSuite(
    async () => network.transport(),
    () => undefined,
    options,
  );
}

const namesOf = ({ tests }: Suite): string[] => tests.map(({ name }) => name);

it('the transport suite has its tests of silent connections only with silenceMs', () => {
  const [without, added] = [namesOf(suiteWith({})), namesOf(suiteWith({ silenceMs: 1_000 }))];
  expect(added.slice(0, -4)).toEqual(without);
  expect(added.at(-4)).toBe('dials again when a connection goes silent');
});

it.each<[string, TransportSuiteOptions]>([
  ['this transport does not connect to the addresses of its peers', {}],
  ['the relay of this test needs TCP', { dial: () => Promise.reject(new Error('not used')) }],
])('those tests are skipped, and do not pass, if %s', async (reason, options) => {
  const suite = suiteWith({ ...options, silenceMs: 1_000 });
  const tests = suite.tests.slice(-4);
  await Promise.all(tests.map(({ run }) => run()));
  expect(suite.skipped.map((skipped) => skipped.reason)).toEqual(tests.map(() => reason));
});

it.each([0, -1, NaN, Infinity, 600_001, '5000'])('silenceMs: %j is refused', (silenceMs) => {
  expect(() => suiteWith({ silenceMs: silenceMs as number })).toThrow(/silenceMs/);
});
