import { badLine, escapeInvisible } from './document.js';

/**
 * Declares that the value on the next line is JSON. `.env` and properties files have only strings, so without it an
 * exported number would be imported as text. Other parsers ignore it.
 */
export const typeComment = '# @type json';

/** Finds the values of a file that a {@link typeComment} applies to. */
export class TypeComments {
  #state: 'none' | 'declared' | 'separated' = 'none';

  comment(text: string): void {
    if (/^#\s*@type\s+json$/.test(text.trim())) this.#state = 'declared';
    else if (this.#state === 'declared') this.#state = 'separated';
  }

  /** Whether the value on this line is JSON. @throws CoterieError ERR_INVALID_ARGUMENT */
  isJson(line: number): boolean {
    // The comment in between may be the declared item, commented out.
    if (this.#state === 'separated')
      throw badLine(
        line,
        `"${typeComment}" is followed by another comment: put it directly above its item, or remove it`,
      );
    const declared = this.#state === 'declared';
    this.#state = 'none';
    return declared;
  }
}

/** A value as one line of printable JSON. */
export function jsonText(value: unknown): string {
  return escapeInvisible(JSON.stringify(value));
}
