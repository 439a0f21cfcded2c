import { monotonicNow } from '@coterie/system';

const redrawMs = 100;
const barColumns = 24;

/** A size such as `1.5 MB`. */
export function sizeText(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return power === 0 ? `${bytes} bytes` : `${(bytes / 1000 ** power).toFixed(1)} ${' kMGT'[power]!}B`;
}

/**
 * Passes chunks through. If standard error is a terminal, shows their progress there until they end.
 *
 * @param totalBytes an estimate, if there is one
 */
export async function* withProgress(
  label: string,
  totalBytes: number | undefined,
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const { stderr } = process;
  const startMs = monotonicNow();
  let [bytes, drawnMs, drawnColumns] = [0, -Infinity, 0];
  try {
    for await (const chunk of chunks) {
      bytes += chunk.length;
      if (stderr.isTTY && monotonicNow() - drawnMs >= redrawMs) {
        drawnMs = monotonicNow();
        const rate =
          drawnMs - startMs < 1_000 ? '' : `, ${sizeText(Math.round((1_000 * bytes) / (drawnMs - startMs)))}/s`;
        const text = `${label} ${bar(bytes, totalBytes)}${sizeText(bytes)}${rate}`.padEnd(drawnColumns);
        // A line that wraps could not be redrawn. Some terminals report no width.
        const line = text.slice(0, (stderr.columns || 80) - 1);
        drawnColumns = line.length;
        stderr.write(`\r${line}`);
      }
      yield chunk;
    }
  } finally {
    if (drawnColumns > 0) stderr.write(`\r${' '.repeat(drawnColumns)}\r`);
  }
}

function bar(bytes: number, totalBytes: number | undefined): string {
  if (totalBytes === undefined || totalBytes === 0) return '';
  const share = Math.min(1, bytes / totalBytes);
  const filled = '#'.repeat(Math.round(share * barColumns)).padEnd(barColumns, '-');
  return `[${filled}] ${String(Math.floor(100 * share)).padStart(3)}% `;
}
