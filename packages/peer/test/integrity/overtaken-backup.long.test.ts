import { expect, onTestFinished, test, vi } from 'vitest';
import { SmallCluster, until } from './small-cluster.js';

/** A backup that finds wrong keys stops its member, so it must not mistake a replaced state for damage. */

test.each(['its first chunk', 'its last page'])(
  'a member that installs a snapshot while a backup waits after %s reports no damage',
  async (pause) => {
    const cluster = new SmallCluster(['a', 'b', 'c']);
    onTestFinished(() => cluster.close());
    await cluster.openAll();
    await cluster.fill(cluster.leader, 40);
    const [name, other] = cluster.followers as [string, string];
    const engine = cluster.engine(name);
    const replica = engine.replica!;
    const install = vi.spyOn(replica.machine, 'installSnapshot');

    const backup = engine.backup({ consistency: 'linearizable' });
    let chunks = await backup.next();
    while (pause === 'its last page' && !Buffer.from(chunks![0]!.bytes).includes('key-9')) chunks = await backup.next();

    const idOf = (member: string): number => cluster.engine(member).replica!.identity.memberId!;
    cluster.network.partition([idOf(name)], [idOf(cluster.leader), idOf(other)]);
    await cluster.fill(other, 100, 'newer');
    cluster.network.heal();
    await until('it has caught up', async () => (await cluster.get(name, 'key-99').catch(() => '')) === 'newer99');
    expect(install).toHaveBeenCalled();

    const rest = async (): Promise<void> => {
      while ((await backup.next()) !== undefined);
    };
    const outcome = await rest().catch((error: unknown) => error);
    expect(outcome ?? {}).not.toMatchObject({ code: 'ERR_CORRUPT' });
    expect(replica.machine.damage).toBeUndefined();
    expect(engine.replica).toBe(replica);
  },
);
