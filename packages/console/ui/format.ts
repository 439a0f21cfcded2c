import type { GrayRule } from '../src/protocol.js';

export const count = (n: number): string => n.toLocaleString('en');
export const plural = (n: number, noun: string): string => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;

export function size(bytes: number): string {
  const power = Math.min(3, Math.floor(Math.log2(bytes || 1) / 10));
  return power === 0
    ? plural(bytes, 'byte')
    : `${count(Math.round((10 * bytes) / 1024 ** power) / 10)} ${'KMG'.charAt(power - 1)}iB`;
}

const timeUnits = [
  { name: 'd', minorName: 'h', minorMs: 3_600_000, minors: 24 },
  { name: 'h', minorName: 'min', minorMs: 60_000, minors: 60 },
  { name: 'min', minorName: 's', minorMs: 1_000, minors: 60 },
];

/** In the largest unit of which it has at least two, and the next smaller one: "90 min", "2 h 30 min". */
export function duration(ms: number): string {
  for (const { name, minorName, minorMs, minors } of timeUnits) {
    const total = Math.round(ms / minorMs);
    if (total < 2 * minors) continue;
    const rest = total % minors;
    return `${Math.floor(total / minors)} ${name}${rest === 0 ? '' : ` ${rest} ${minorName}`}`;
  }
  return `${ms < 10_000 ? Math.round(ms / 100) / 10 : Math.round(ms / 1_000)} s`;
}

/** In the browser's time zone. The date is omitted for today. */
export function time(at: number): string {
  const date = new Date(at);
  const today = date.toDateString() === new Date().toDateString();
  return date.toLocaleString(undefined, {
    timeStyle: 'medium',
    hourCycle: 'h23',
    ...(today ? {} : { dateStyle: 'medium' }),
  });
}

/** Writes invisible control characters as `\uXXXX`, so that they can neither hide nor reorder text. */
export const visible = (text: string): string =>
  text.replace(
    /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

/** Error messages start in lowercase, and have no full stop. */
export const sentence = (text: string): string =>
  text.replace(/^[a-z](?=[a-z]* )/, (letter) => letter.toUpperCase()) + (/[.?]$/.test(text) ? '' : '.');

export function ruleText(rules: readonly GrayRule[]): string {
  const texts = rules.map(({ labels = {}, percent, key }) => {
    const share = percent === undefined ? 'All instances' : `${percent} % of instances`;
    const pairs = Object.entries(labels).map(([name, value]) => `${name}=${value}`);
    return `${share}${pairs.length === 0 ? '' : ` with ${pairs.join(', ')}`}${key === undefined ? '' : `, by ${key}`}`;
  });
  return texts.join('; ');
}
