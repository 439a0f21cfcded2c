import { createConfig } from 'coterie';
import { fill, inTurn, looping, type GrowthCase, type Scene } from './growth-case.js';

/** A namespace with one release of so many items. */
async function published({ peer }: Scene, items: number) {
  const namespace = createConfig(peer).namespace<Record<string, number>>('app');
  const draft = await namespace.draft();
  const values = Object.fromEntries(Array.from({ length: items }, (_, n) => [`key-${n}`, n]));
  await draft.replace(values).publish({ author: 'bench' });
  let round = 0;
  return { namespace, publish: () => draft.set('round', ++round).publish({ author: 'bench' }) };
}

export const configCases: readonly GrowthCase[] = [
  {
    ...{ name: 'config-keys', operation: 'get', size: 100 },
    async prepare(scene) {
      const client = scene.own(await (await published(scene, scene.size)).namespace.client());
      const keys = Array.from({ length: scene.size }, (_, n) => `key-${n}`);
      return looping(100_000, (n) => client.get(keys[n % keys.length]!, 0));
    },
  },
  {
    ...{ name: 'config-history', operation: 'publish', size: 20 },
    async prepare(scene) {
      const { publish } = await published(scene, 10);
      await inTurn(scene.size, publish);
      return () => inTurn(10, publish);
    },
  },
  {
    ...{ name: 'config-clients', operation: 'delivery to one client', size: 100 },
    async prepare(scene) {
      const { namespace, publish } = await published(scene, 10);
      let [missing, done] = [0, (): void => undefined];
      await fill(scene.size, async (n) => {
        scene.own(await namespace.client({ instanceId: `instance-${n}` })).on('round', () => {
          if (--missing === 0) done();
        });
      });
      return async () => {
        missing = scene.size;
        await Promise.all([new Promise<void>((resolve) => (done = resolve)), publish()]);
        return scene.size;
      };
    },
  },
];
