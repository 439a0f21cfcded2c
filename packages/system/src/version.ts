/** The release of this package. A bundle has no package.json to read it from, so a test keeps the two equal. */
export const coterieVersion = '0.10.0';
