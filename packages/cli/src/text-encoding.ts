import { invalid } from '@coterie/errors';
import { utf8Text } from '@coterie/system';

/**
 * Node replaces invalid UTF-8 in arguments with U+FFFD, which would turn two different keys into one.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkArgumentText(argument: string, text: string): void {
  if (text.includes('\ufffd'))
    throw invalid(
      argument,
      'has an argument that is not valid UTF-8; to store binary data, pass - and use standard input',
    );
}

/** Decodes a text file and drops its byte order mark. @throws CoterieError ERR_INVALID_ARGUMENT */
export function documentText(argument: string, bytes: Uint8Array): string {
  const text = utf8Text(bytes);
  if (text === undefined) throw invalid(argument, 'is not UTF-8 text: save it as UTF-8');
  return text;
}

/** Encodes a JSON string. @throws CoterieError ERR_INVALID_ARGUMENT for a lone surrogate */
export function utf8Of(argument: string, text: string): Uint8Array {
  if (/\p{Surrogate}/u.test(text)) throw invalid(argument, 'is ill-formed text: it has a lone surrogate');
  return Buffer.from(text);
}

const escape = (char: string): string => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;

/** Writes control characters and bidirectional overrides as `\uXXXX`, so that text cannot control a terminal. */
export function escapeControls(text: string): string {
  return text.replace(/[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu, escape);
}

/** As `escapeControls`, and also the invisible marks of direction, which can reorder the columns of a line. */
export function escapeControlsAndMarks(text: string): string {
  return escapeControls(text).replace(/\p{Bidi_Control}/gu, escape);
}
