import { expect, test } from 'vitest';
import { describeThrown } from '../src/index.js';

const revoked = Proxy.revocable({}, {});
revoked.revoke();
const circular = new Error('loop');
circular.cause = circular;

test('any thrown value has a text', () => {
  const unreadable = 'the handler threw a value that cannot be read';
  const cases: [unknown, string][] = [
    [new TypeError('bad'), 'TypeError: bad'],
    [undefined, 'undefined'],
    [Symbol('s'), 'Symbol(s)'],
    [{ message: 'bad', code: 'E_BAD', token: 'secret' }, 'Error: bad (E_BAD)'],
    [{ status: 503, token: 'secret' }, '{"status":503}'],
    [[{ message: 'bad' }], '[{"message":"bad"}]'],
    [{ toString: () => 'its own text' }, 'its own text'],
    [{ toJSON: () => undefined }, 'undefined'],
    [Object.create(null), '{}'],
    [Object.assign(new Error(), { message: undefined, status: 502 }), '{"name":"Error","status":502}'],
    [new AggregateError([1, 2, 3, 4], 'all'), 'AggregateError: all; caused by 1; caused by 2; caused by 3'],
    [circular, Array(4).fill('Error: loop').join('; caused by ')],
    [revoked.proxy, unreadable],
    [new Error('outer', { cause: revoked.proxy }), `Error: outer; caused by ${unreadable}`],
  ];
  for (const [thrown, text] of cases) expect(describeThrown(thrown)).toBe(text);
});
