import { CoterieError } from '@coterie/errors';
import { memberCapabilities, type MemberEngine } from '@coterie/session';

/** What the member of each connection has announced. An upgrade restarts the member, and so ends the connection. */
const announced = new WeakMap<MemberEngine, readonly string[]>();

/**
 * Checks that the member of a connection has a capability. Only the first check asks the member.
 *
 * @throws CoterieError ERR_FEATURE_LEVEL that names the required release; ERR_CLOSED
 */
export async function requireCapability(engine: MemberEngine, name: keyof typeof memberCapabilities): Promise<void> {
  if (!announced.has(engine)) {
    const stream = engine.news(null);
    const report = (await stream.next().finally(() => stream.close()))?.at(-1);
    if (report === undefined) throw new CoterieError('ERR_CLOSED', { message: 'the member has stopped' });
    announced.set(engine, report.capabilities ?? []);
  }
  if (announced.get(engine)!.includes(name)) return;
  const message = `the connected member does not support ${name}, which needs release ${memberCapabilities[name]} or newer`;
  throw new CoterieError('ERR_FEATURE_LEVEL', { message });
}
