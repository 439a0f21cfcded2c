// Destinations whose every call can fail. They keep their state in files, so that it survives a killed process.
import fs from 'node:fs';
import promises from 'node:fs/promises';
import path from 'node:path';
import { buffer } from 'node:stream/consumers';
import { ReadableStream } from 'node:stream/web';

process.env['AWS_EC2_METADATA_DISABLED'] = 'true';

/** @typedef {(label: string, call: () => any) => Promise<any>} Gate decides what becomes of a call */
/** @typedef {'directory' | 's3' | 's3 in parts' | 'custom'} Kind */

export const rarely = '0 0 29 2 *';

/**
 * Passes the calls on `root/tmp` and `root/stored` through the gate, and makes the first the temporary directory.
 *
 * @param {string} root @param {Gate} gate
 */
export function interceptFiles(root, gate) {
  const [patched, real] = /** @type {any[]} */ ([promises, { ...promises }]);
  /** @type {import('node:fs/promises').FileHandle[]} */
  const handles = [];
  const [unsynced, renamedUnsynced] = [new Set(), new Set()];
  for (const method of ['open', 'mkdir', 'readdir', 'rename', 'rm', 'unlink']) {
    patched[method] = async (/** @type {unknown[]} */ ...args) => {
      const [place] = path.relative(root, String(args[0])).split(path.sep);
      if (place !== 'tmp' && place !== 'stored') return real[method](...args);
      if (method === 'rename' && unsynced.has(args[0])) renamedUnsynced.add(args[1]);
      const result = await gate(`${place} ${method}`, () => real[method](...args));
      if (method !== 'open') return result;
      handles.push(result);
      for (const name of ['writeFile', 'read', 'sync', 'close']) {
        const call = result[name].bind(result);
        result[name] = (/** @type {unknown[]} */ ...rest) =>
          gate(`${place} ${name}`, async () => {
            if (name === 'writeFile') unsynced.add(args[0]);
            const returned = await call(...rest);
            if (name === 'sync') unsynced.delete(args[0]);
            return returned;
          });
      }
      return result;
    };
  }
  const { env } = process;
  const before = { TMPDIR: env['TMPDIR'] ?? '', TEMP: env['TEMP'] ?? '' };
  env['TMPDIR'] = env['TEMP'] = path.join(root, 'tmp');
  return {
    openFiles: () => handles.filter(({ fd }) => fd !== -1).length,
    renamedUnsynced: () => [...renamedUnsynced],
    restore() {
      Object.assign(env, before);
      for (const method of ['open', 'mkdir', 'readdir', 'rename', 'rm', 'unlink']) patched[method] = real[method];
    },
  };
}

/**
 * Each kind keeps its visible files in `root/stored`.
 *
 * @param {Kind} kind @param {string} root @param {Gate} gate
 * @returns {import('coterie/backups').ScheduleBackupsOptions}
 */
export function optionsOf(kind, root, gate) {
  const common = { schedule: rarely, keep: { last: 1 } };
  const stored = (name = '') => path.join(root, 'stored', name);
  if (kind === 'directory') return { ...common, to: stored() };
  if (kind !== 'custom') return { ...common, to: 's3://bucket/stored', s3: s3Client(root, gate) };
  return {
    ...common,
    to: {
      put: (name, data) => gate('put', async () => fs.writeFileSync(stored(name), await buffer(data))),
      get: (name) => gate('get', () => ReadableStream.from([fs.readFileSync(stored(name))])),
      list: () => gate('list', () => fs.readdirSync(stored())),
      delete: (name) => gate('delete', () => fs.rmSync(stored(name))),
    },
  };
}

/** Unfinished uploads are in `root/uploads`. A page has two objects. @param {string} root @param {Gate} gate */
function s3Client(root, gate) {
  const [object, upload] = [(key = '') => path.join(root, key), (id = '') => path.join(root, 'uploads', id)];
  /** @type {Record<string, (input: any) => object | void>} */
  const commands = {
    PutObject: ({ Key, Body }) => fs.writeFileSync(object(Key), Body),
    DeleteObject: ({ Key }) => fs.rmSync(object(Key), { force: true }),
    ListObjectsV2({ Prefix, ContinuationToken = '' }) {
      const names = fs
        .readdirSync(object(Prefix))
        .sort()
        .filter((name) => name > ContinuationToken);
      const Contents = names.slice(0, 2).map((name) => ({ Key: Prefix + name }));
      return { Contents, NextContinuationToken: names.length > 2 ? names[1] : undefined };
    },
    CreateMultipartUpload({ Key }) {
      fs.writeFileSync(upload(path.basename(Key)), '');
      return { UploadId: path.basename(Key) };
    },
    UploadPart: ({ UploadId, Body }) => fs.appendFileSync(upload(UploadId), Body),
    CompleteMultipartUpload: ({ UploadId, Key }) => fs.renameSync(upload(UploadId), object(Key)),
    AbortMultipartUpload: ({ UploadId }) => fs.rmSync(upload(UploadId)),
    ListMultipartUploads: () => ({
      Uploads: fs.readdirSync(upload()).map((UploadId) => ({ UploadId, Key: `stored/${UploadId}` })),
    }),
  };
  return {
    send(/** @type {{ input: object }} */ command) {
      const name = command.constructor.name.replace(/Command$/, '');
      return gate(`s3 ${name}`, () => commands[name]?.(command.input) ?? {});
    },
  };
}

/** Names each call by its label and its number among those, such as `tmp read 2`. */
export function numbering() {
  /** @type {Record<string, number>} */
  const counts = {};
  return (/** @type {string} */ label) => `${label} ${(counts[label] = (counts[label] ?? 0) + 1)}`;
}
