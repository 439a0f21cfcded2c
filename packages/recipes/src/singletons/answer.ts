import { CoterieError, invalidWrite } from '@coterie/errors';
import { jsonText } from '@coterie/kv';
import { checkText } from '../kernel/arguments.js';

/** Of the arguments of one call, and of its result, as JSON: they lie in the store on their way. */
export const jsonBytesMax = 256 * 1024;
const methodLengthMax = 256;
/** Of the texts of an error, in characters. */
const errorLengthMax = 4_000;

/** What became of a call, as it is stored. */
export type Answer =
  | { readonly what: 'result'; readonly value?: unknown }
  | { readonly what: 'error'; readonly error: Thrown }
  | { readonly what: 'no-method' }
  | { readonly what: 'too-large'; readonly bytes: number }
  | { readonly what: 'overloaded'; readonly waiting: number };

/** What is told of something that a method threw. */
interface Thrown {
  readonly name: string;
  readonly message: string;
  readonly code?: string | number;
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkMethod(method: unknown): void {
  checkText(method, 'method', methodLengthMax);
}

/**
 * The arguments as the method gets them, wherever it runs: what JSON makes of them now.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE
 */
export function sentArgs(args: unknown): unknown {
  if (args === undefined) return undefined;
  const text = jsonText(args, 'args');
  const bytes = Buffer.byteLength(text);
  if (bytes <= jsonBytesMax) return JSON.parse(text) as unknown;
  const message = `args have ${bytes} bytes as JSON; ${jsonBytesMax} are allowed`;
  throw new CoterieError('ERR_TOO_LARGE', { message, limit: jsonBytesMax, outcome: 'not-applied' });
}

/** How much the arguments of a call take, as they were sent. */
export function argsBytes(args: unknown): number {
  return args === undefined ? 0 : Buffer.byteLength(JSON.stringify(args));
}

/** Runs a method. Whatever it does, there is an answer. */
export async function answerOf(run: (() => unknown) | undefined): Promise<Answer> {
  if (run === undefined) return { what: 'no-method' };
  try {
    const value = await run();
    if (value === undefined) return { what: 'result' };
    const text = jsonText(value, 'the result');
    const bytes = Buffer.byteLength(text);
    return bytes > jsonBytesMax ? { what: 'too-large', bytes } : { what: 'result', value: JSON.parse(text) as unknown };
  } catch (error) {
    return { what: 'error', error: thrownOf(error) };
  }
}

function thrownOf(error: unknown): Thrown {
  try {
    if (typeof error !== 'object' || error === null) return { name: 'Error', message: short(error) };
    const { name = 'Error', message = '', code } = error as Partial<Record<keyof Thrown, unknown>>;
    const thrown = { name: short(name), message: short(message) };
    if (typeof code === 'number' && Number.isFinite(code)) return { ...thrown, code };
    return typeof code === 'string' ? { ...thrown, code: short(code) } : thrown;
  } catch {
    // Some say nothing of themselves but another error.
    return { name: 'Error', message: 'the method threw something that cannot be read' };
  }
}

const short = (text: unknown): string => String(text).slice(0, errorLengthMax);

/**
 * What an answer means to the caller.
 *
 * @throws what the method threw; CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE, ERR_OVERLOADED
 */
export function resultOf(answer: Answer, service: string, method: string): unknown {
  switch (answer.what) {
    case 'result':
      return answer.value;
    case 'no-method':
      throw invalidWrite('method', `must be a method of ${service}; '${method}' is not`);
    case 'too-large': {
      const message = `${service}: the result of '${method}' has ${answer.bytes} bytes as JSON; ${jsonBytesMax} are allowed`;
      throw new CoterieError('ERR_TOO_LARGE', { message, limit: jsonBytesMax, outcome: 'applied' });
    }
    case 'overloaded': {
      const message = `${service}: its queue is full, with ${answer.waiting} calls waiting`;
      throw new CoterieError('ERR_OVERLOADED', { message, outcome: 'not-applied' });
    }
    case 'error': {
      const { name, message, code } = answer.error;
      const error = Object.defineProperty(new Error(message), 'name', { value: name, configurable: true });
      throw code === undefined ? error : Object.assign(error, { code });
    }
  }
}
