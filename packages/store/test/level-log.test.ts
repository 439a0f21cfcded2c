import fs from 'node:fs';
import path from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { ClassicLevel } from 'classic-level';
import { checkLevelFiles } from '../src/level/files/check-level-files.js';
import { levelPieceBytes, LevelLogReader, type LevelLog } from '../src/level/files/level-log.js';
import { temporaryDirectory } from '@coterie/test-support/temporary-paths';

const dir = temporaryDirectory();
let log = '';
let bytes = new Uint8Array(0);

/** A log longer than two pieces, with a batch that spans their boundary, a small batch, and a third one. */
beforeAll(async () => {
  const level = new ClassicLevel<string, Uint8Array>(dir, { valueEncoding: 'view', writeBufferSize: 64 << 20 });
  await level.open();
  for (const size of [levelPieceBytes * 1.5, 100, levelPieceBytes]) {
    await level.batch([{ type: 'put', key: `k${size}`, value: new Uint8Array(size).fill(7) }], { sync: true });
  }
  await level.close();
  log = path.join(dir, fs.readdirSync(dir).find((name) => name.endsWith('.log')) ?? '');
  bytes = new Uint8Array(fs.readFileSync(log));
});

function read(content: Uint8Array, pieceBytes: number): LevelLog {
  const reader = new LevelLogReader();
  for (let at = 0; at < content.length; at += pieceBytes) reader.read(content.slice(at, at + pieceBytes));
  return reader.finish();
}

describe('a LevelDB log file', () => {
  it('gives the same result when read in pieces or at once, whether intact or damaged', () => {
    expect(read(bytes, levelPieceBytes)).toEqual({ count: 3, defectAt: undefined, validAfterDefect: false });
    const inLast = levelPieceBytes * 2;
    for (const at of [
      0,
      8,
      40_000,
      levelPieceBytes - 1,
      levelPieceBytes,
      levelPieceBytes + 6,
      inLast,
      bytes.length - 1,
    ]) {
      const flipped = bytes.slice();
      flipped[at] = flipped[at]! ^ 1;
      const whole = read(flipped, flipped.length);
      expect(whole.defectAt, `byte ${at}`).toBeDefined();
      expect(read(flipped, levelPieceBytes), `byte ${at}`).toEqual(whole);
      expect(read(flipped.subarray(0, at), levelPieceBytes)).toEqual(read(flipped.subarray(0, at), bytes.length));
    }
  });

  it('is refused if a damaged batch precedes a valid one, but not if only its end is torn', async () => {
    await expect(checkLevelFiles(dir, { readBytes: 0, checkedBytes: 0 })).resolves.toMatchObject({
      tables: expect.any(Map),
    });
    fs.writeFileSync(
      log,
      bytes.map((byte, at) => (at === levelPieceBytes + 500 ? byte ^ 1 : byte)),
    );
    await expect(checkLevelFiles(dir, { readBytes: 0, checkedBytes: 0 })).rejects.toMatchObject({
      code: 'ERR_CORRUPT',
    });
    // Torn in the last batch: what a crash can leave.
    fs.writeFileSync(
      log,
      bytes.map((byte, at) => (at > bytes.length - 500 ? 0 : byte)),
    );
    await expect(checkLevelFiles(dir, { readBytes: 0, checkedBytes: 0 })).resolves.toMatchObject({
      tables: expect.any(Map),
    });
  });
});
