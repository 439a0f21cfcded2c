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
  // A regular expression would take a long time to remove millions of spaces.
  const digits = Buffer.allocUnsafe(text.length);
  let length = 0;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    const space = code < 128 ? code === 32 || (code >= 9 && code <= 13) : text.charAt(at).trim() === '';
    if (!space) digits[length++] = Math.min(code, 255);
  }
  const bytes = Buffer.from(digits.toString('latin1', 0, length), 'hex');
  if (2 * bytes.length !== length) throw invalid(argument, 'must be pairs of hex digits');
  return bytes;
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
