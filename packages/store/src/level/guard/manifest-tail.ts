import { closeSync, fstatSync, openSync, readFileSync, readSync } from 'node:fs';
import { levelBlockBytes, LevelLogReader } from '../files/level-log.js';
import { LevelManifest } from '../files/level-manifest.js';
import { corruptLevel } from '../files/level-numbers.js';

const probe = new Uint8Array(1);

/** Follows the MANIFEST of an open LevelDB. Its methods throw ERR_CORRUPT or a system error. */
export class ManifestTail {
  readonly version = new LevelManifest();
  readonly #file: number;
  /** The end of the edits that are read. */
  #at = 0;

  constructor(directory: string) {
    const name = readFileSync(`${directory}/CURRENT`, 'latin1').trim();
    this.#file = openSync(`${directory}/${name}`, 'r');
  }

  /** Takes one disk call if there is no new edit. @returns whether {@link version} has changed */
  advance(): boolean {
    if (readSync(this.#file, probe, 0, 1, this.#at) === 0) return false;
    const base = this.#at - (this.#at % levelBlockBytes);
    const bytes = new Uint8Array(fstatSync(this.#file).size - base);
    const got = readSync(this.#file, bytes, 0, bytes.length, base);
    const reader = new LevelLogReader((edit, at) => this.version.apply(edit, base + at));
    reader.read(bytes.subarray(0, got), this.#at - base);
    // The last edit may be half written.
    const { count, defectAt = got, validAfterDefect } = reader.finish();
    if (validAfterDefect) throw corruptLevel(`the MANIFEST is damaged at byte ${base + defectAt}`);
    this.#at = base + defectAt;
    return count > 0;
  }

  close(): void {
    closeSync(this.#file);
  }
}
