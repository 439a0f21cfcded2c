import type { BackupDestination } from 'coterie/backups';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';

export function inMemory(
  beforePut: () => unknown = () => undefined,
): BackupDestination & { files: Map<string, Buffer> } {
  const files = new Map<string, Buffer>();
  return {
    files,
    async put(name, data) {
      await beforePut();
      files.set(name, await buffer(data));
    },
    get: async (name) => Readable.from([files.get(name)]),
    list: async () => files.keys(),
    delete: async (name) => files.delete(name),
  };
}
