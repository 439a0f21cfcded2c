import { invalid } from '@coterie/errors';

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
