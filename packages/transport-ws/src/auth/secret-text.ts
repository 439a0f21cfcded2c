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
  // A UTF-16 file that was read as UTF-8: the byte order mark is undecodable, and ASCII alternates with zeros.
  const utf16 = secret.startsWith('\ufffd\ufffd') && secret.includes('\0');
  const text = utf16 ? secret.slice(2).replaceAll('\0', '') : secret;
  // `trim` also removes U+FEFF.
  return text.trim() || secret;
}

/** The texts that a process of release 0.2.0, which did not normalize, may have read for the same secrets. */
export function legacySpellings(secrets: readonly string[]): string[] {
  const normal = secrets.map(normalizeSecret);
  const wrapped = wrappings.flatMap(([before, after]) => normal.map((secret) => before + secret + after));
  return [...new Set([...secrets, ...wrapped])].filter((spelling) => !normal.includes(spelling));
}
