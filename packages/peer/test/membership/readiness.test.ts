import { expect, test } from 'vitest';
import { Machine, SmallCluster } from '../integrity/small-cluster.js';

test('a founder with a new disk is ready only when it votes in place of its old id', async () => {
  const cluster = new SmallCluster(['a', 'b', 'c']);
  try {
    await cluster.openAll();
    await cluster.put('a', 'key', 'value');
    for (const name of ['a', 'b', 'c']) {
      await cluster.engine(name).close();
      const peer = await cluster.open(name, { storage: new Machine().storage() });
      const { members } = await peer.ready(null, {});
      expect(members.map((each) => `${each.name} ${each.voter}`).sort()).toEqual(['a true', 'b true', 'c true']);
    }
    expect(await cluster.get('c', 'key')).toBe('value');
  } finally {
    await cluster.close();
  }
});
