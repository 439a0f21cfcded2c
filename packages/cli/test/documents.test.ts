import { expect, test } from 'vitest';
import { documentText, utf8Of } from '../src/text-encoding.js';
import { readTxn } from '../src/txn-document.js';

const text = '{"key":"café"}\r\n';

test.each([
  ['UTF-8', Buffer.from(text)],
  ['UTF-8 with a BOM', Buffer.from(`\ufeff${text}`)],
])('a file in %s is decoded', (_, bytes) => {
  expect(documentText('FILE', bytes)).toBe(text);
});

test.each([
  ['ISO 8859-1', Buffer.from(text, 'latin1')],
  ['UTF-16LE', Buffer.from(`\ufeff${text}`, 'utf16le')],
  ['UTF-16BE', Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
  ['UTF-16 without a BOM', Buffer.from('{}', 'utf16le')],
])('a file in %s is refused with the remedy', (_, bytes) => {
  expect(() => documentText('FILE', bytes)).toThrow('FILE is not UTF-8 text: save it as UTF-8');
});

test('a lone surrogate is rejected', () => {
  expect(() => utf8Of('key', 's\ud800')).toThrow('lone surrogate');
  expect(utf8Of('key', 'é😀')).toEqual(Buffer.from('é😀'));
});

const nested = (levels: number): string =>
  `{"success":[${'{"op":"txn","success":['.repeat(levels - 1)}${']}'.repeat(levels)}`;

test('a document that is too deep or too long is rejected with the limit', () => {
  expect(readTxn(nested(32)).spec.success).toHaveLength(1);
  for (const levels of [33, 10_000]) expect(() => readTxn(nested(levels))).toThrow('the limit is 8 levels, or 32');
  const success = Array.from({ length: 129 }, () => ({ op: 'get', key: 'k' }));
  expect(() => readTxn(JSON.stringify({ success }))).toThrow('success has 129 items: the limit is 128');
  const deepSign = `{"compare":[{"key":"k","version":0,"sign":${'['.repeat(10_000)}${']'.repeat(10_000)}}]}`;
  expect(() => readTxn(deepSign)).toThrow('compare[0].sign must not be an object or an array');
});
