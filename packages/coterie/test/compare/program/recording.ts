import { sleep, totals } from './cluster.js';

/** What one cell has shown on one build. */
export interface Recorded {
  /** Must be equal on both builds. */
  readonly facts: Record<string, string[]>;
  /** May grow within a limit. Each name ends with its unit. */
  readonly costs: Record<string, number>;
}

/** After this long, a call counts as pending for ever. */
const waitMsMax = 40_000;
/** These depend on the number or the exact time of earlier commits, so only their types are compared. */
const incidental = /^(token|lease|revision|\w+Revision|at|failedAt|cursor|stack|previousHash|recordHash|hash|expires)$/;

/** A value as text. An error is its code and its outcome, because messages may change. */
export function show(value: unknown): string {
  if (value instanceof Error) {
    const { code, outcome } = value as { code?: unknown; outcome?: string };
    return typeof code === 'string' ? `${code}${outcome ? `/${outcome}` : ''}` : `${value.name}(${value.message})`;
  }
  if (typeof value === 'string') return `'${value}'`;
  if (typeof value === 'function') return 'function';
  if (typeof value !== 'object' || value === null) return String(value);
  if (value instanceof Date) return value.toISOString().slice(0, 19);
  if (value instanceof AbortSignal) return value.aborted ? `aborted(${show(value.reason)})` : 'not aborted';
  if (Array.isArray(value) || value instanceof Uint8Array) return `[${Array.from(value, show).join(', ')}]`;
  if (Symbol.asyncDispose in value || Symbol.dispose in value || 'autoRollback' in value) return 'handle';
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  const texts = fields.map(([name, field]) => `${name}: ${incidental.test(name) ? typeof field : show(field)}`);
  return `{${texts.sort().join(', ')}}`;
}

export async function collect<T>(items: AsyncIterable<T>, limit = Infinity): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) if (all.push(item) >= limit) break;
  return all;
}

/** How a call ends, as text. */
export async function outcomeOf(call: () => unknown): Promise<string> {
  try {
    const ended = Promise.resolve(call()).then(show, (error: unknown) => `rejects ${show(error)}`);
    return await Promise.race([ended, sleep(waitMsMax).then(() => 'pending')]);
  } catch (error) {
    return `throws ${show(error)}`;
  }
}

export class Recording implements Recorded {
  readonly facts: Record<string, string[]> = {};
  readonly costs: Record<string, number> = {};

  note(name: string, text: string): void {
    (this.facts[name] ??= []).push(text);
  }

  /** Records what the whole cluster spends during the work. */
  async measure<T>(name: string, work: () => Promise<T>): Promise<T> {
    const before = totals();
    const result = await work();
    for (const [unit, total] of Object.entries(totals())) {
      const cost = `${name}: ${unit}`;
      this.costs[cost] = (this.costs[cost] ?? 0) + total - before[unit as keyof typeof before];
    }
    return result;
  }

  /** Records the outcomes and the cost of concurrent calls. */
  async calls(name: string, ...calls: (() => unknown)[]): Promise<void> {
    for (const outcome of await this.measure(name, () => Promise.all(calls.map(outcomeOf)))) this.note(name, outcome);
  }
}
