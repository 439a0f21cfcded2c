import { once } from 'node:events';
import { Agent, createServer, get, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createConfig, createConfigHandler } from 'coterie';
import { atOnce, cycling, fill, growthCase, inTurn, looping, type GrowthCase, type Scene } from './growth-case.js';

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
  growthCase('config-keys', 'get', 100, async (scene) => {
    const client = scene.own(await (await published(scene, scene.size)).namespace.client());
    const keys = Array.from({ length: scene.size }, (_, n) => `key-${n}`);
    return looping(100_000, (n) => client.get(keys[n % keys.length]!, 0));
  }),
  growthCase('config-history', 'publish', 20, async (scene) => {
    const { publish } = await published(scene, 10);
    await inTurn(scene.size, publish);
    return () => inTurn(10, publish);
  }),
  growthCase('config-clients', 'delivery to one client', 100, async (scene) => {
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
  }),
  growthCase('config-handles', 'open, delivery and close', 700, async (scene) => {
    const { publish } = await published(scene, 100);
    return async () => {
      const open = () => createConfig(scene.peer).namespace('app').client();
      const clients = await Promise.all(Array.from({ length: scene.size }, open));
      const delivered = clients.map((client) => new Promise((resolve) => client.on('round', resolve)));
      await Promise.all([...delivered, publish()]);
      return atOnce(scene.size, (n) => clients[n]!.close());
    };
  }),
  growthCase('config-listeners', 'call of one listener', 1_000, async (scene) => {
    const { namespace, publish } = await published(scene, 10);
    const client = scene.own(await namespace.client({ report: false }));
    for (let n = 0; n < scene.size; n++) client.on('round', () => undefined);
    let done = (): void => undefined;
    client.on('round', () => done());
    return async () => {
      await Promise.all([new Promise<void>((resolve) => (done = resolve)), publish()]);
      return scene.size;
    };
  }),
  {
    name: 'config-items',
    operation: 'publish',
    size: 100,
    documented: 'docs/recipes/configuration.md#costs',
    async prepare(scene) {
      const { publish } = await published(scene, scene.size);
      return () => inTurn(10, publish);
    },
  },
  growthCase('config-namespaces', 'publish', 100, async ({ peer, size, own }) => {
    const namespaces = Array.from({ length: size }, (_, n) => createConfig(peer).namespace(`app-${n}`));
    await fill(size, async (n) => own(await namespaces[n]!.client({ report: false })));
    return cycling(size, async (n) => (await namespaces[n]!.draft()).set('n', n).publish({ author: 'bench' }));
  }),
  growthCase('config-writers', 'one of simultaneous rollbacks', 10, async (scene) => {
    const { namespace } = await published(scene, 10);
    return async () => {
      const { version } = (await namespace.current())!;
      return atOnce(scene.size, () => namespace.rollback({ to: version, author: 'bench' }));
    };
  }),
  growthCase('config-long-polls', 'response to one long poll', 20, async (scene) => {
    const { publish } = await published(scene, 10);
    const server = scene.own(createServer(scene.own(createConfigHandler(createConfig(scene.peer)))));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const agent = new Agent({ keepAlive: true });
    scene.own({ close: () => agent.destroy() });
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/config/app?wait=30s`;
    let [version, arrived] = [1, 0];
    server.on('request', () => {
      if (++arrived % scene.size === 0) void publish();
    });
    return async () => {
      await atOnce(scene.size, async () => {
        const [response] = (await once(get(`${url}&version=${version}`, { agent }), 'response')) as [IncomingMessage];
        await once(response.resume(), 'end');
      });
      version++;
      return scene.size;
    };
  }),
];
