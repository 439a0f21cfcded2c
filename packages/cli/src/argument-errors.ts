import { invalid } from '@coterie/errors';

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

/** The word that was probably meant: one within two edits, or one that starts with the given text. */
export function closest(given: string, words: readonly string[]): string | undefined {
  const allowed = given.length < 4 ? 1 : 2;
  const near = words
    .map((word) => ({ word, distance: editDistance(given, word) }))
    .filter(({ distance }) => distance <= allowed)
    .sort((a, b) => a.distance - b.distance);
  return near[0]?.word ?? words.find((word) => given.length > 2 && word.startsWith(given));
}

/** Counts substitutions, insertions, deletions and transpositions (optimal string alignment distance). */
function editDistance(a: string, b: string): number {
  const rows: number[][] = [Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    const above = rows[i - 1]!;
    for (let j = 1; j <= b.length; j++) {
      const same = a[i - 1] === b[j - 1];
      let least = Math.min(above[j]! + 1, row[j - 1]! + 1, above[j - 1]! + (same ? 0 : 1));
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1])
        least = Math.min(least, rows[i - 2]![j - 2]! + 1);
      row.push(least);
    }
    rows.push(row);
  }
  return rows[a.length]![b.length]!;
}
