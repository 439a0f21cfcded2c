import { expect, test } from 'vitest';
import { checkCommandLine, parseCommandLine } from '../src/command-line.js';
import { findCommand } from '../src/command-table.js';

function parse(...args: string[]) {
  const line = parseCommandLine(args);
  const checked = checkCommandLine(line.command!, findCommand(line.command!)!, line);
  return checked === 'help' ? checked : checked.request;
}

const dashValues = [
  '-1',
  '-h',
  '--help',
  '--version',
  '--json',
  '-Dhttp.port=80',
  '-x7hQ',
  '- this',
  '-h-',
  '--',
  '--=h',
];

test.each(dashValues)('the value %j is rejected without --, and kept after it', (value) => {
  expect(() => parse('put', 'k', value)).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }));
  expect(() => parse('put', value, 'v')).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }));
  expect(parse('put', 'k', '--', value)).toMatchObject({ operands: ['k', value], options: {} });
});

test('an error shows only the first line of a misplaced value', () => {
  expect(() => parse('put', 'k', '-----BEGIN PRIVATE KEY-----\nconfidential')).toThrow(
    /^-----BEGIN PRIVATE KEY-----… is not/,
  );
});

test.each([[['put', '-h']], [['--help', 'put']], [['lease', '--help']], [['lease', 'grant', '-h']]])(
  '%j shows help',
  (args) => {
    expect(parse(...args)).toBe('help');
  },
);

test('options can precede the command, and belong to one subcommand', () => {
  expect(parse('--name', 'get', '--timeout=1s', 'lease', 'keep-alive', '7', '--once')).toMatchObject({
    operands: ['7'],
    options: { name: 'get', timeout: '1s', once: true },
  });
  expect(() => parse('lease', 'list', '--once')).toThrow('--once is not an option of lease list');
  expect(() => parse('lease', 'constructor')).toThrow("lease has no subcommand 'constructor'");
});

test.each([
  [['lock', 'job', '--ttl', '5s', 'ls', '-h', '--ttl', '--']],
  [['lock', '--ttl', '5s', 'job', '--', 'ls', '-h', '--ttl', '--']],
  [['lock', '--ttl', '5s', '--', 'job', '--', 'ls', '-h', '--ttl', '--']],
])("%j leaves the command's arguments alone", (args) => {
  expect(parse(...args)).toEqual({ operands: ['job'], options: { ttl: '5s' }, program: ['ls', '-h', '--ttl', '--'] });
});
