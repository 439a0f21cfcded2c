import type { CompletedPart, PutObjectCommand, S3Client, UploadPartCommand } from '@aws-sdk/client-s3';
import { timeoutSignal } from '@coterie/system';
import { createHash } from 'node:crypto';
import type { Readable } from 'node:stream';
import { loadSdk, type Sdk } from '../libraries.js';
import type { BackupDestination, Destination } from './destination.js';
import { systemS3Client } from './system-s3-client.js';

/** S3's own limits. One part is in memory, and the SDK hashes it without yielding, so parts are as small as allowed. */
const partBytesMin = 5 * 2 ** 20;
const partsMax = 10_000;
/** How long a failed upload tries to delete its parts. Otherwise the next run does. */
const abortMs = 5_000;

/** @param folder empty, or with a slash at its end */
export async function s3Destination(Bucket: string, folder: string, own: object | undefined): Promise<Destination> {
  const sdk = await loadSdk();
  const client = (own as S3Client | undefined) ?? (await systemS3Client(sdk));
  const objectOf = (name: string): S3Object => ({ Bucket, Key: folder + name });
  const files: BackupDestination = {
    put: (name, data, opts) => upload(sdk, client, objectOf(name), data, opts),
    get: async (name, { signal }) =>
      (await client.send(new sdk.GetObjectCommand(objectOf(name)), { abortSignal: signal })).Body as Readable,
    delete: (name, { signal }) => client.send(new sdk.DeleteObjectCommand(objectOf(name)), { abortSignal: signal }),
    async list({ signal }) {
      const names: string[] = [];
      let ContinuationToken: string | undefined;
      do {
        const command = new sdk.ListObjectsV2Command({ Bucket, Prefix: folder, Delimiter: '/', ContinuationToken });
        const page = await client.send(command, { abortSignal: signal });
        for (const { Key = '' } of page.Contents ?? []) names.push(Key.slice(folder.length));
        ContinuationToken = page.NextContinuationToken;
      } while (ContinuationToken);
      return names;
    },
  };
  const clearUploads: Destination['clearUploads'] = async (select, abortSignal) => {
    // MinIO takes a prefix for a whole key, and finds nothing. A marker also makes the page start at the folder.
    const command = new sdk.ListMultipartUploadsCommand({ Bucket, KeyMarker: folder || undefined });
    for (const { Key = '', UploadId } of (await client.send(command, { abortSignal })).Uploads ?? []) {
      if (Key.startsWith(folder) && select(Key.slice(folder.length)))
        await client.send(new sdk.AbortMultipartUploadCommand({ Bucket, Key, UploadId }), { abortSignal });
    }
  };
  return { files, clearUploads, prefix: `s3://${Bucket}/${folder}` };
}

type S3Object = Readonly<Record<'Bucket' | 'Key', string>>;

async function upload(
  sdk: Sdk,
  client: S3Client,
  object: S3Object,
  data: Readable,
  { signal: abortSignal, bytes }: Parameters<BackupDestination['put']>[2],
): Promise<void> {
  const parts = partsOf(data, Math.max(partBytesMin, Math.ceil(bytes / partsMax)));
  if (bytes <= partBytesMin) {
    for await (const only of parts)
      await client.send(withOnlyMd5(new sdk.PutObjectCommand({ ...object, ...only })), { abortSignal });
    return;
  }
  const { UploadId } = await client.send(new sdk.CreateMultipartUploadCommand(object), { abortSignal });
  const target = { ...object, UploadId };
  try {
    const Parts: CompletedPart[] = [];
    for await (const part of parts) {
      const PartNumber = Parts.length + 1;
      const command = withOnlyMd5(new sdk.UploadPartCommand({ ...target, ...part, PartNumber }));
      const sent = await client.send(command, { abortSignal });
      Parts.push({ PartNumber, ETag: sent.ETag });
    }
    const complete = new sdk.CompleteMultipartUploadCommand({ ...target, MultipartUpload: { Parts } });
    await client.send(complete, { abortSignal });
  } catch (error) {
    const abort = new sdk.AbortMultipartUploadCommand(target);
    await client.send(abort, { abortSignal: timeoutSignal(abortMs) }).catch(() => undefined);
    throw error;
  }
}

/**
 * By default an application's client adds a CRC32, and Cloudflare R2 is reported to refuse two checksums. The SDK has
 * no option for one command, so its headers are removed after it has added them, and before it signs the request.
 */
function withOnlyMd5<C extends PutObjectCommand | UploadPartCommand>(command: C): C {
  (command as PutObjectCommand).middlewareStack.add(
    (next) => (args) => {
      const { headers } = args.request as { headers: Record<string, string> };
      for (const name of Object.keys(headers)) if (/^x-amz-(sdk-)?checksum-/.test(name)) delete headers[name];
      return next(args);
    },
    { step: 'build', priority: 'low' },
  );
  return command;
}

/** Buffers, because the SDK cannot resend a stream. Each is valid until the next. The last follows the data's end. */
async function* partsOf(data: Readable, partBytes: number): AsyncGenerator<{ Body: Buffer; ContentMD5: string }> {
  const buffer = Buffer.allocUnsafe(partBytes);
  let [used, hash] = [0, createHash('md5')];
  for await (let rest of data as AsyncIterable<Buffer>) {
    while (rest.length > 0) {
      if (used === partBytes) {
        yield { Body: buffer, ContentMD5: hash.digest('base64') };
        [used, hash] = [0, createHash('md5')];
      }
      const copied = rest.copy(buffer, used);
      hash.update(rest.subarray(0, copied));
      used += copied;
      rest = rest.subarray(copied);
    }
  }
  yield { Body: buffer.subarray(0, used), ContentMD5: hash.digest('base64') };
}
