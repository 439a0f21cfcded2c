import fs from 'node:fs';
import path from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';

/**
 * Many small files as one, compressed as a whole: a header with their names and sizes, then their bytes. Of a log
 * segment that was made longer than what is in it, the zeros behind are a number and come back as a hole.
 *
 * @typedef {{ readonly path: string; readonly size: number; readonly stored: number }} Packed
 */

/** How much of a file there is before nothing but zeros follows. @param {Buffer} content */
function filled(content) {
  let end = content.length;
  while (end > 0 && content[end - 1] === 0) end--;
  return end;
}

/**
 * @param {ReadonlyMap<string, Buffer>} files their content by their names below the folder, with '/'
 * @returns {Buffer}
 */
export function pack(files) {
  /** @type {Packed[]} */
  const header = [];
  const bodies = [];
  for (const [name, content] of files) {
    const stored = filled(content);
    header.push({ path: name, size: content.length, stored });
    bodies.push(content.subarray(0, stored));
  }
  const text = Buffer.from(JSON.stringify(header));
  const length = Buffer.alloc(4);
  length.writeUInt32LE(text.length);
  const whole = Buffer.concat([length, text, ...bodies]);
  const params = {
    [constants.BROTLI_PARAM_QUALITY]: constants.BROTLI_MAX_QUALITY,
    [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS,
    [constants.BROTLI_PARAM_SIZE_HINT]: whole.length,
  };
  return brotliCompressSync(whole, { params });
}

/** @param {string} archive @param {string} folder it is made when it is missing */
export function unpack(archive, folder) {
  const whole = brotliDecompressSync(fs.readFileSync(archive));
  const bodies = 4 + whole.readUInt32LE(0);
  /** @type {readonly Packed[]} */
  const header = JSON.parse(whole.toString('utf8', 4, bodies));
  let at = bodies;
  for (const { path: name, size, stored } of header) {
    const file = path.join(folder, name);
    fs.mkdirSync(path.dirname(file), { recursive: true });
    fs.writeFileSync(file, whole.subarray(at, at + stored));
    if (size > stored) fs.truncateSync(file, size);
    at += stored;
  }
  if (at !== whole.length) throw new Error(`${archive}: ${whole.length - at} bytes belong to no file`);
}

/** All files below a folder. @param {string} folder @returns {Map<string, Buffer>} */
export function filesBelow(folder) {
  const entries = fs.readdirSync(folder, { withFileTypes: true, recursive: true });
  const names = entries
    .filter((entry) => entry.isFile())
    .map((entry) => path.relative(folder, path.join(entry.parentPath, entry.name)).split(path.sep).join('/'));
  return new Map(names.sort().map((name) => [name, fs.readFileSync(path.join(folder, name))]));
}
