import * as coterie from 'coterie';
import { fill, growthCase, inTurn, looping, type GrowthCase, type Scene } from './growth-case.js';

const { createRegistry, roundRobin } = coterie;
const balancers: Record<string, () => coterie.Balancer> = {
  'round-robin': roundRobin,
  random: coterie.random,
  weighted: coterie.weighted,
  'least-pending': coterie.leastPending,
  'peak-ewma': coterie.peakEwma,
  'consistent-hash': coterie.consistentHash,
  sticky: () => coterie.sticky(roundRobin()),
  subset: () => coterie.subset(10, roundRobin(), { of: 'caller' }),
  'zone-aware': () => coterie.zoneAware(roundRobin(), { zone: 'zone-0' }),
};

const documented = 'docs/recipes/discovery.md#costs';

const instance = (n: number) => ({
  name: 'pay',
  address: 'localhost',
  port: n + 1,
  zone: `zone-${n % 3}`,
  weight: 1 + (n % 4),
});

/** A service with `size` instances. */
async function serviceOf(
  { peer, size, own }: Scene,
  balancer?: coterie.Balancer,
  resilience?: coterie.Resilience,
): Promise<coterie.Service> {
  const registry = createRegistry(peer);
  await fill(size, (n) => registry.register(instance(n)));
  const service = own(registry.service('pay', { balancer, resilience }));
  await service.ready();
  return service;
}

export const registryCases: readonly GrowthCase[] = [
  ...Object.entries(balancers).map(([name, balancer]): GrowthCase =>
    growthCase(`${name}-instances`, 'pick', 100, async (scene) => {
      const service = await serviceOf(scene, balancer());
      return looping(1_000, (n) => service.pick({ hashKey: `user-${n}` }).done({ ok: true }));
    }),
  ),
  {
    name: 'consistent-hash-new-keys',
    operation: 'pick',
    size: 100,
    documented,
    async prepare(scene) {
      const service = await serviceOf(scene, coterie.consistentHash());
      let next = 0;
      return looping(1_000, () => service.pick({ hashKey: `user-${next++}` }).done({ ok: true }));
    },
  },
  growthCase('consistent-hash-in-flight', 'pick', 100, async (scene) => {
    const service = await serviceOf(scene, coterie.consistentHash());
    const active: ReturnType<coterie.Service['pick']>[] = [];
    return looping(1_000, (n) => {
      active[n % 200]?.done({ ok: true });
      active[n % 200] = service.pick({ hashKey: `user-${n}` });
    });
  }),
  growthCase('registry-outage', 'failed pick', 100, async (scene) => {
    const service = await serviceOf(scene);
    const fail = () => service.pick().done({ ok: false });
    // Ejects half of the instances.
    await inTurn(10 * scene.size, fail);
    return looping(1_000, fail);
  }),
  growthCase('registry-open-breakers', 'call', 100, async (scene) => {
    const { once } = coterie.resilience;
    const resilience = { ...once, breaker: { ...once.breaker, callsPerSecond: 0, restMs: 600_000 } };
    const service = await serviceOf(scene, roundRobin(), resilience);
    const fail = () => Promise.reject(new Error('down'));
    await inTurn(scene.size / 2, () => service.call(fail, { fallback: () => undefined }));
    return () => inTurn(1_000, () => service.call(() => undefined));
  }),
  growthCase('registry-calls', 'call', 100, async (scene) => {
    const service = await serviceOf(scene);
    return () => inTurn(1_000, () => service.call(() => undefined));
  }),
  {
    name: 'registry-services',
    operation: 'register and drain',
    size: 10,
    documented,
    async prepare({ peer, size, own }) {
      const registry = createRegistry(peer);
      await fill(size, (n) => own(registry.service(n === 0 ? 'pay' : `service-${n}`)).ready());
      return () => inTurn(10, async () => (await registry.register(instance(0))).drain());
    },
  },
  {
    name: 'registry-instances',
    operation: 'register, pick and close',
    size: 100,
    documented,
    async prepare(scene) {
      const service = await serviceOf(scene);
      return () =>
        inTurn(20, async () => {
          const registration = await createRegistry(scene.peer).register(instance(scene.size));
          service.pick().done({ ok: true });
          await registration.close();
        });
    },
  },
];
