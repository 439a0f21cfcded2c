import type { ConfigChange, Release } from '@coterie/recipes';
import type { Output } from '../output.js';
import { escapeControls } from '../text-encoding.js';

/** Shown instead of a secret. Other values are printed as JSON, so none looks like this. */
export const secretMark = '(secret)';

/** Prints columns separated by tabs, or `value` as JSON. Both have control characters escaped. */
export async function printRow(out: Output, columns: readonly (string | number)[], value: unknown): Promise<void> {
  const fields = out.json ? [JSON.stringify(value)] : columns.map(String);
  await out.write(`${fields.map(escapeControls).join('\t')}\n`);
}

/** Prints one line for each change. Values are JSON, which shows their type. */
export async function printChanges(out: Output, changes: readonly ConfigChange[]): Promise<void> {
  for (const change of changes) {
    const values = [change.from, change.to].filter((value) => value !== undefined);
    const text = change.secret ? secretMark : values.map((value) => JSON.stringify(value)).join(' -> ');
    await printRow(out, [change.type, change.key, text], change);
  }
}

/** A release without its items. */
export function summaryOf({ items: _items, secrets: _secrets, ...info }: Release): object {
  return info;
}

/** A time in ms since the epoch, as ISO 8601. */
export const timeOf = (ms: number): string => new Date(ms).toISOString();
