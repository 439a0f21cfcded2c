import { invalid } from '@coterie/errors';

// The optional peer dependencies. Bundlers accept a missing one only if its import is directly in a `try` block.

export type Sdk = typeof import('@aws-sdk/client-s3');

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export async function loadSdk(): Promise<Sdk> {
  try {
    return await import('@aws-sdk/client-s3');
  } catch (cause) {
    throw invalid('S3', 'needs a library that cannot be loaded: npm install @aws-sdk/client-s3', cause);
  }
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export async function loadAge(): Promise<typeof import('age-encryption')> {
  try {
    return await import('age-encryption');
  } catch (cause) {
    throw invalid('encryption', 'needs a library that cannot be loaded: npm install age-encryption', cause);
  }
}
