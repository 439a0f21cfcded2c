/** Checks a value that came from another process. */
export type Check = (value: unknown) => boolean;

export const flag: Check = (value) => typeof value === 'boolean';
export const whole: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0;
export const text: Check = (value) => typeof value === 'string';

export function optional(check: Check): Check {
  return (value) => value === undefined || check(value);
}

export function oneOf(...values: readonly unknown[]): Check {
  return (value) => values.includes(value);
}

export function listOf(check: Check, lengthMax = Infinity, lengthMin = 0): Check {
  return (value) =>
    Array.isArray(value) && value.length >= lengthMin && value.length <= lengthMax && value.every(check);
}

export const tupleOf = (check: Check, length: number): Check => listOf(check, length, length);

/** An object with these fields. Other fields are ignored, because the sender may run a later build. */
export function shape(fields: Readonly<Record<string, Check>>): Check {
  const checks = Object.entries(fields);
  return (value) =>
    typeof value === 'object' && value !== null && checks.every(([name, check]) => check(Reflect.get(value, name)));
}

/** Returns undefined for bytes that are not JSON. */
export function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch {
    return undefined;
  }
}
