import { invalid } from '@coterie/errors';
import { closest } from './suggestion.js';

export const dashHint = 'write -- before an argument that starts with a dash';

/** The error for an unknown option. @param otherwise the end of the message if no known option is similar */
export function unknownOption(
  command: string,
  name: string,
  typed: string,
  known: readonly string[],
  otherwise = `; ${dashHint}`,
): Error {
  const rawName = excerpt(typed);
  if (name === 'secret')
    return invalid(
      rawName,
      'is not supported, because other users can see arguments: use COTERIE_SECRET or --secret-file',
    );
  const suggestion = rawName.startsWith('--') ? closest(name, known) : undefined;
  const hint = suggestion === undefined ? otherwise : `: did you mean --${suggestion}?`;
  return invalid(rawName, `is not an option of ${command}${hint}`);
}

/** The start of an argument, for a message. A misplaced value can be long or confidential, such as a PEM key. */
export function excerpt(text: string): string {
  const [start] = /^.{0,40}/u.exec(text)!;
  return start === text ? text : `${start}…`;
}
