import type { S3Client } from '@aws-sdk/client-s3';
import { invalid } from '@coterie/errors';
import type { Sdk } from '../libraries.js';

/** A client with the SDK's usual variables and files. @throws CoterieError ERR_INVALID_ARGUMENT */
export async function systemS3Client(sdk: Sdk): Promise<S3Client> {
  const client = new sdk.S3Client({
    // Self-hosted servers rarely have a DNS name for each bucket, and the SDK has no variable for this.
    forcePathStyle: Boolean(process.env['AWS_ENDPOINT_URL_S3'] || process.env['AWS_ENDPOINT_URL']),
    // Several providers refuse the SDK's default checksums. Uploads have a Content-MD5 instead.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  });
  await client.config.region().catch(() => {
    throw invalid('AWS_REGION', "must be set to the bucket's region");
  });
  return client;
}
