// A table that keeps 100 bytes for each name it has seen is lost in the noise of the heap's size, but not in a count.
import { Session } from 'node:inspector/promises';

/** The entries of all reachable maps and sets. */
export async function countTableEntries(): Promise<number> {
  const session = new Session();
  session.connect();
  let entries = 0;
  for (const type of ['Map', 'Set']) {
    const prototype = await session.post('Runtime.evaluate', { expression: `${type}.prototype` });
    const { objects } = await session.post('Runtime.queryObjects', { prototypeObjectId: prototype.result.objectId! });
    // The prototypes of subclasses are found too, and have no size.
    const functionDeclaration = `function () {
      return this.reduce((sum, table) => sum + (Object.hasOwn(table, 'constructor') ? 0 : table.size), 0);
    }`;
    const { result } = await session.post('Runtime.callFunctionOn', {
      objectId: objects.objectId!,
      functionDeclaration,
    });
    if (result.type !== 'number') throw new Error(`could not count the entries of each ${type}: ${result.description}`);
    entries += result.value as number;
  }
  session.disconnect();
  return entries;
}
