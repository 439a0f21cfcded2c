import { isUtf8 } from 'node:buffer';
import { invalid } from '@coterie/errors';
import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyText, Value } from '../protocol.js';

const hexMark = 'hex:';

export const binaryOf = (text: string): BinaryKey => Buffer.from(text).toString('latin1');
export const utf8Of = (key: BinaryKey): string => Buffer.from(key, 'latin1').toString();

/** Control and bidirectional characters would make different keys look the same, so they count as binary. */
export function keyTextOf(key: BinaryKey): KeyText {
  const bytes = Buffer.from(key, 'latin1');
  const text = bytes.toString();
  const plain = isUtf8(bytes) && !/[\p{Cc}\p{Bidi_Control}\ufeff]/u.test(text) && !text.startsWith(hexMark);
  return plain ? text : hexMark + bytes.toString('hex');
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function parseKey(argument: string, text: KeyText): BinaryKey {
  return text.startsWith(hexMark) ? parseHex(argument, text.slice(hexMark.length)).toString('latin1') : binaryOf(text);
}

/** Ignores white space. @throws CoterieError ERR_INVALID_ARGUMENT */
export function parseHex(argument: string, text: string): Buffer {
  const digits = text.replace(/\s/g, '');
  if (digits.length % 2 !== 0 || /[^\da-f]/i.test(digits)) throw invalid(argument, 'must be pairs of hex digits');
  return Buffer.from(digits, 'hex');
}

/** A text area can preserve line feeds or CRLF, but not a mixture. Such a value is shown as hex. */
function isEditableText(text: string): boolean {
  return !/[^\P{Cc}\t\r\n]|\r(?!\n)/u.test(text) && !(text.includes('\r') && /(?<!\r)\n/.test(text));
}

export function valueOf(value: Uint8Array, bytesMax: number): Value {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length);
  const hex = !isUtf8(bytes) || !isEditableText(bytes.toString());
  const truncated = bytes.length > bytesMax;
  const text = bytes.toString(hex ? 'hex' : 'utf8', 0, bytesMax);
  // The cut may have split a character.
  return { text: truncated ? text.replace(/\ufffd$/, '') : text, hex, bytes: bytes.length, truncated };
}
