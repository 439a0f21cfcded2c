import { badLine } from './document.js';

const decimal = /^[-+]?(?=\.?\d)(\d*)(?:\.(\d*))?(?:e[-+]?\d+)?$/i;

/**
 * Converts a decimal number, unless that would change a digit, as it does for a 64-bit id.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function exactNumber(text: string, line: number): number {
  const digits = significantDigits(text);
  if (digits === undefined) throw badLine(line, 'the value is not a decimal number');
  const number = Number(text);
  if (significantDigits(String(number)) !== digits)
    throw badLine(line, 'the number does not fit a JavaScript number without rounding: quote it to keep it as text');
  // JSON.stringify writes -0 as 0.
  return number + 0;
}

function significantDigits(text: string): string | undefined {
  const [, whole, fraction = ''] = decimal.exec(text) ?? [];
  return whole === undefined ? undefined : (/[1-9](?:\d*[1-9])?/.exec(whole + fraction)?.[0] ?? '');
}
