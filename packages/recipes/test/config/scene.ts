import { createKv, type Logger } from '@coterie/kv';
import { createConfig, type ConfigNamespace, type ConfigOptions } from '../../src/index.js';
import { World, type Process } from '../world.js';

export const keys = { k1: Buffer.alloc(32, 1), k2: Buffer.alloc(32, 2) };
export const cipher = { keyId: 'k1', keys };

/** An editor and a follower of the namespace `app`, in two processes with virtual time. */
export function scene(opts: ConfigOptions = {}) {
  const world = new World();
  const [a, b] = [world.process('a'), world.process('b')];
  const logs: string[] = [];
  const log = (fields: object, message?: string): void => void logs.push(`${message} ${JSON.stringify(fields)}`);
  const logger: Logger = { debug: log, info: log, warn: log, error: log };
  const configOf = (process: Process, own: ConfigOptions = opts) =>
    createConfig(process.kv, { clock: process.clock, logger, ...own });
  const store = createKv(world.engine);
  const [editor, follower] = [configOf(a).namespace('app'), configOf(b).namespace('app')];
  const dump = async (): Promise<string> => JSON.stringify((await store.range({ all: true })).entries);
  return { world, a, b, logs, configOf, store, editor, follower, dump };
}

export async function publish(namespace: ConfigNamespace, items: Record<string, unknown>, author = 'ann') {
  const draft = await namespace.draft();
  for (const [key, value] of Object.entries(items)) draft.set(key, value);
  return draft.publish({ author });
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

export async function versions(namespace: ConfigNamespace, grays = false): Promise<number[]> {
  return (await all(namespace.history({ grays }))).map(({ version }) => version);
}
