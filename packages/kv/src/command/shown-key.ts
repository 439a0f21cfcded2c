import type { BinaryKey } from './binary-key.js';

const charactersMax = 100;

/** Controls, format characters such as those that reverse text, and line separators. */
const invisible = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

const escaped = (character: string): string =>
  character.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** A key for a message: short, on one line and safe to print. Text is quoted, and anything else is in hex. */
export function shownKey(key: BinaryKey): string {
  const bytes = Buffer.from(key, 'latin1');
  const isText = Buffer.from(bytes.toString()).equals(bytes);
  const characters = Array.from(bytes.toString(isText ? 'utf8' : 'hex'));
  const start = characters.slice(0, charactersMax).join('');
  const shown = isText ? JSON.stringify(start).replace(invisible, escaped) : `hex:${start}`;
  return characters.length > charactersMax ? `${shown}…` : shown;
}
