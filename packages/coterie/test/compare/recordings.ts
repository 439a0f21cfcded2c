import fs from 'node:fs';
import path from 'node:path';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';
import type { Cells } from './builds.js';

// A release never changes and the cells are deterministic, so its recording is stored to save the time of running it.
const fileOf = (version: string) => path.join(import.meta.dirname, 'recordings', `${version}.br`);

export function loadRecording(version: string): Cells {
  const file = fileOf(version);
  return fs.existsSync(file) ? JSON.parse(brotliDecompressSync(fs.readFileSync(file)).toString()) : {};
}

export function saveRecording(version: string, cells: Cells): void {
  fs.writeFileSync(fileOf(version), brotliCompressSync(JSON.stringify(cells)));
}
