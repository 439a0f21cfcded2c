import { invalidWrite } from '@coterie/errors';
import { kindOf } from '@coterie/kv';
import { encodingOf } from '@coterie/system';
import { overLimit } from '../../kernel/errors.js';
import { badLine, configFileLimits as limits, lineAt, type Warn } from './document.js';

/**
 * Decodes a file into text with `\n` line endings and without byte order marks.
 *
 * @param latin1 whether bytes that are not UTF-8 are read as ISO 8859-1, as Java does for properties
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE
 */
export function decodeFile(source: string | Uint8Array, latin1: boolean, warn: Warn): string {
  if (typeof source !== 'string' && !(source instanceof Uint8Array))
    throw invalidWrite('source', `must be a file's content as a string or Uint8Array, not ${kindOf(source)}`);
  // The console runs this in the browser, with bytes, where Buffer does not exist.
  if ((typeof source === 'string' ? Buffer.byteLength(source) : source.length) > limits.bytes)
    throw overLimit(`the file exceeds the limit of ${limits.bytes} bytes`, limits.bytes);
  const decoded = typeof source === 'string' ? source : decodeBytes(source, latin1, warn);
  // Concatenated files have a byte order mark at the start of a later line.
  const text = decoded.replace(/\r\n?/g, '\n').replace(/(?<=^|\n)\ufeff+/g, '');
  const control = text.search(/(?![\t\n\f\x80-\x9f])\p{Cc}/u);
  if (control === -1) return text;
  const code = text.charCodeAt(control).toString(16).padStart(4, '0').toUpperCase();
  const hint = code === '0000' ? 'the file is binary, or was decoded with the wrong encoding' : 'remove or escape it';
  throw badLine(lineAt(text, control), `control character U+${code}: ${hint}`);
}

function decodeBytes(bytes: Uint8Array, latin1: boolean, warn: Warn): string {
  const encoding = detectEncoding(bytes);
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    const lossy = new TextDecoder(encoding).decode(bytes);
    const line = lineAt(lossy, lossy.indexOf('\ufffd'));
    // ISO 8859-1 has no printable characters from 0x80 to 0x9f, so such a file is in some other encoding.
    if (!latin1 || encoding !== 'utf-8' || bytes.some((byte) => byte >= 0x80 && byte <= 0x9f))
      throw badLine(line, `the text is not valid ${encoding.toUpperCase()}: save the file as UTF-8`);
    warn(line, 'the text is not valid UTF-8, so the file was read as ISO 8859-1');
    return new TextDecoder('latin1').decode(bytes);
  }
}

/** Without a byte order mark, UTF-16 is recognized by the zero byte of its first character (YAML 1.2 §5.2). */
function detectEncoding(bytes: Uint8Array): ReturnType<typeof encodingOf> {
  const [first, second, third, fourth] = bytes;
  if ((first === 0 && second === 0) || (third === 0 && fourth === 0))
    throw badLine(1, 'the file is binary or UTF-32: save it as UTF-8');
  if (second === 0) return 'utf-16le';
  return first === 0 ? 'utf-16be' : encodingOf(bytes);
}
