import { expect, test } from 'vitest';
import { UrlJoiner } from '../../src/membership/url-joiner.js';

test.each([
  ['is empty', 'a1', ['not-admitted']],
  ['has yet to read its directory', '', []],
])(
  "a joiner reports 'not-admitted' only if the peer at its join address is known to be empty: that peer %s",
  (_, incarnation, expected) => {
    const reasons: string[] = [];
    const answer = { type: 'iam', name: 'a', incarnation, state: 'empty', names: ['a'], url: 'm://a' };
    const host = {
      joinOnly: true,
      directory: { url: 'm://b', names: ['b'], others: [] },
      requests: { pending: 0, send: (_to: object, _message: object, done: (answer: object) => void) => done(answer) },
      seeds: () => [{ address: 'm://a' }],
      now: () => 0,
      during: (work: () => void) => work(),
      report: (_error: Error, { reason }: { reason: string }) => reasons.push(reason),
    };
    new UrlJoiner(host as never, { format: 1, clusterId: 'x', name: 'b', incarnation: 'b1' }).tick();
    expect(reasons).toEqual(expected);
  },
);
