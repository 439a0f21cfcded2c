import { invalidWrite } from '@coterie/errors';
import { kindOf } from '@coterie/kv';
import { overLimit } from '../../kernel/errors.js';
import { badLine, configFileLimits as limits, lineAt } from './document.js';

/**
 * Decodes a file into text with `\n` line endings and without byte order marks.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE
 */
export function decodeFile(source: string | Uint8Array): string {
  if (typeof source !== 'string' && !(source instanceof Uint8Array))
    throw invalidWrite('source', `must be a file's content as a string or Uint8Array, not ${kindOf(source)}`);
  // The console runs this in the browser, with bytes, where Buffer does not exist.
  if ((typeof source === 'string' ? Buffer.byteLength(source) : source.length) > limits.bytes)
    throw overLimit(`the file exceeds the limit of ${limits.bytes} bytes`, limits.bytes);
  const decoded = typeof source === 'string' ? source : decodeBytes(source);
  // Concatenated files have a byte order mark at the start of a later line.
  const text = decoded.replace(/\r\n?/g, '\n').replace(/(?<=^|\n)\ufeff+/g, '');
  const control = text.search(/(?![\t\n\f\x80-\x9f])\p{Cc}/u);
  if (control === -1) return text;
  const code = text.charCodeAt(control).toString(16).padStart(4, '0').toUpperCase();
  // ASCII that is saved as UTF-16 without a byte order mark is valid UTF-8, with a NUL in every character.
  const hint = text.includes('\0')
    ? 'the file is binary or has the wrong encoding: save it as UTF-8'
    : 'remove or escape it';
  throw badLine(lineAt(text, control), `control character U+${code}: ${hint}`);
}

function decodeBytes(bytes: Uint8Array): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    const lossy = new TextDecoder().decode(bytes);
    throw badLine(lineAt(lossy, lossy.indexOf('\ufffd')), 'the file is not valid UTF-8: save it as UTF-8');
  }
}
