import { invalid } from '@coterie/errors';

const byteOrderMark = '\ufeff';

/** What editors and `openssl rand > file` put around a secret, most common first. */
const wrappings = [
  ['', '\n'],
  ['', '\r\n'],
  [byteOrderMark, '\r\n'],
  [byteOrderMark, ''],
  [byteOrderMark, '\n'],
] as const;

/**
 * Strips what saving a secret in a file may add: a byte order mark and surrounding white space. Two secrets are equal
 * if their normalized forms are.
 */
export function normalizeSecret(secret: string): string {
  // `trim` also removes U+FEFF.
  return secret.trim() || secret;
}

/**
 * Refuses a secret with a NUL, which is how a UTF-16 file reads as UTF-8. Its key would differ from that of its text.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkSecretText(argument: string, secret: string): void {
  if (secret.includes('\0')) throw invalid(argument, 'contains a NUL character: save its file as UTF-8');
}

/** The texts that a process of release 0.2.0, which did not normalize, may have read for the same secrets. */
export function legacySpellings(secrets: readonly string[]): string[] {
  const normal = secrets.map(normalizeSecret);
  const wrapped = wrappings.flatMap(([before, after]) => normal.map((secret) => before + secret + after));
  return [...new Set([...secrets, ...wrapped])].filter((spelling) => !normal.includes(spelling));
}
