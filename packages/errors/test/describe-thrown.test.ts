import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { describeThrown } from '../src/index.js';

const revoked = Proxy.revocable({}, {});
revoked.revoke();
const circular = new Error('loop');
circular.cause = circular;

test('describeThrown returns text for any thrown value', () => {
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

class HttpError extends Error {
  override toString(): string {
    return `HTTP 502: ${this.message}`;
  }
}

const url = new URL('postgres://app:secret@db.example/shop');
const bytes = Buffer.alloc(3_000_000, 'x');
const zodError = z.string().safeParse(1).error!;
const causedBy = (cause: unknown): Error => new Error('bad', { cause });
const errorWith = (fields: object): Error => Object.assign(new Error('bad'), fields);

function fail(): never {
  throw new Error('unreadable');
}

function errorOfNode(): unknown {
  try {
    return bytes.toString('none' as never);
  } catch (error) {
    return error;
  }
}

test.each<[string, unknown, string]>([
  ['its own toString', new HttpError('bad'), 'HTTP 502: bad'],
  ['a toString without the message', errorWith({ toString: () => 'ApiError' }), 'ApiError: bad'],
  [
    'a toString, a code and a cause',
    errorWith({ toString: () => 'own', code: 'E', cause: 1 }),
    'own: bad (E); caused by 1',
  ],
  ['only the message in its toString', zodError, `ZodError: ${zodError.message}`],
  ['such an error as its cause', causedBy(zodError), `Error: bad; caused by ZodError: ${zodError.message}`],
  ['a toString that throws', errorWith({ toString: fail }), 'Error: bad'],
  ['a toString without a text', errorWith({ toString: () => 1 }), 'Error: bad'],
  ['an empty toString', errorWith({ toString: () => '' }), 'Error: bad'],
  ["Node's toString", errorOfNode(), 'TypeError: Unknown encoding: none (ERR_UNKNOWN_ENCODING)'],
  ['the toString of another realm', runInNewContext('new RangeError()'), 'RangeError: '],
  ['a cause with its own toString', causedBy(new HttpError('down')), 'Error: bad; caused by HTTP 502: down'],
  ['a URL as its cause', causedBy(url), 'Error: bad'],
  ['a Buffer as its cause', causedBy(bytes), 'Error: bad'],
  ['a form as its cause', causedBy(new URLSearchParams('password=secret')), 'Error: bad'],
  ['a function as its cause', causedBy(() => 'secret'), 'Error: bad'],
  ['a list of strings as its cause', causedBy(['no name', 'no age']), 'Error: bad; caused by ["no name","no age"]'],
  ['a list of primitives as its cause', causedBy(['age', 3, null]), 'Error: bad; caused by ["age",3,null]'],
  ['a long string in a list', causedBy(['x'.repeat(1e6), 'y']), `Error: bad; caused by ["${'x'.repeat(200)}","y"]`],
  ['a list of printable data as its cause', causedBy([url, { toJSON: () => 'secret' }]), 'Error: bad'],
  ['a list of a string and printable data', causedBy(['ann', { toJSON: () => 'secret' }]), 'Error: bad'],
  ['an empty list as its cause', causedBy([]), 'Error: bad'],
  ['printable data as its cause', causedBy({ toString: () => 'secret', toJSON: () => 'secret' }), 'Error: bad'],
  ['a status as its cause', causedBy({ status: 401, reason: url }), 'Error: bad; caused by {"status":401}'],
  ['a list of errors as its cause', causedBy([{ message: 'm' }]), 'Error: bad; caused by [{"message":"m"}]'],
  ['a short cause', causedBy('timeout'), 'Error: bad; caused by timeout'],
  ['a long cause', causedBy('x'.repeat(1e6)), `Error: bad; caused by ${'x'.repeat(200)}`],
  ['a long message', new Error('x'.repeat(1e6), { cause: 1 }), `Error: ${'x'.repeat(3_993)}; caused by 1`],
  ['data among its errors', new AggregateError([url, bytes, 1], 'all'), 'AggregateError: all; caused by 1'],
  ['a bigint', { code: 1n }, '{"code":"1"}'],
])('a thrown value with %s', (_, thrown, text) => {
  expect(describeThrown(thrown).slice(0, 5_000)).toBe(text);
});

test("describeThrown's text is bounded and has no credentials, wherever a value is nested", () => {
  const endless = (): object => new Proxy({}, { get: (_, key) => (key === 'error' ? endless() : undefined) });
  const long = 'x'.repeat(1e6);
  const values = [
    url,
    bytes,
    new Uint8Array(bytes),
    long,
    '😀'.repeat(10_000),
    `x${'😀'.repeat(10_000)}`,
    Array(1e6),
    endless(),
    revoked.proxy,
    circular,
    Symbol(long),
  ];
  const places: ((value: unknown) => unknown)[] = [
    (value) => value,
    (value) => [value],
    (value) => ({ error: value }),
    (value) => ({ toString: () => value }),
    (value) => ({ toJSON: () => value }),
    (value) => new AggregateError([value, value, value]),
    ...['name', 'message', 'code', 'cause'].map((field) => (value: unknown) => errorWith({ [field]: value })),
  ];
  for (const thrown of places.flatMap((outer) => places.flatMap((inner) => values.map((v) => outer(inner(v)))))) {
    const text = describeThrown(thrown);
    expect(text.length).toBeLessThanOrEqual(16_000);
    expect(text).not.toContain('secret');
    expect(/\p{Surrogate}/u.test(text), 'half of a surrogate pair').toBe(false);
  }
});

test("a long toString leaves an error's message within the 2,000 characters that a job stores", () => {
  const text = describeThrown(errorWith({ message: 'refused', toString: () => 'x'.repeat(5_000) }));
  expect(text.slice(0, 2_000)).toMatch(/x: refused$/);
});
