import {
  consistentHash,
  leastPending,
  resilience,
  sticky,
  subset,
  zoneAware,
  type Registry,
  type Service,
} from '@coterie/recipes';
import { expect, test } from 'vitest';
import { failure } from '../world.js';
import { register, registryOf, setUp } from './scene.js';

/** What JavaScript lets a program give, whatever the types say. */
type Any = never;
type Case = readonly [argument: string, call: (service: Service, registry: Registry) => unknown];

const { standard } = resilience;
const settings = (more: object) => (_: unknown, registry: Registry) =>
  registry.service('x', { resilience: { ...standard, ...more } });
const registration = (more: object) => (_: unknown, registry: Registry) =>
  registry.register({ name: 'x', address: 'h', port: 1, ...more });
const check = (more: object) => registration({ checks: [{ type: 'fn', fn: () => true, ...more }] });

const cases: readonly Case[] = [
  ['exclude', (service) => service.pick({ exclude: 'abc' as Any })],
  ['exclude', (service) => service.pick({ exclude: [1] as Any })],
  ['hashKey', (service) => service.pick({ hashKey: 5 as Any })],
  ['options', (service) => service.pick(null as Any)],
  ['options.hashkey', (service) => service.pick({ hashkey: 'x' } as Any)],
  ['ok', (service) => service.pick().done({} as Any)],
  ['options', (service) => service.pick().done(null as Any)],
  ['latencyMs', (service) => service.pick().done({ ok: true, latencyMs: Number.NaN })],
  ['idempotent', (service) => service.call(() => 1, { idempotent: 'no' as Any })],
  ['fallback', (service) => service.call(() => 1, { fallback: 5 as Any })],
  ['hashKey', (service) => service.call(() => 1, { hashKey: {} as Any })],
  ['resilience', (_, registry) => registry.service('x', { resilience: { attempts: 1 } as Any })],
  ['resilience', settings({ attempts: 0 })],
  ['resilience', settings({ attempts: 1.5 })],
  ['resilience', settings({ pauseMs: 5 })],
  ['resilience', settings({ pauseMs: [100, 1] })],
  ['resilience', settings({ attemptTimeoutMs: Number.NaN })],
  ['resilience', settings({ breaker: null })],
  ['resilience', settings({ breaker: { ...standard.breaker, failing: 2 } })],
  ['resilience', settings({ concurrency: [0, 0] })],
  ['checks[0].interval', check({ interval: 5 })],
  ['checks[0].rise', check({ rise: 1.5 })],
  ['name', registration({ name: '' })],
  ['id', registration({ id: '\ud800' })],
  ['address', registration({ address: '10.0.0.1:80' })],
  ['address', registration({ address: 'http://x' })],
  ['port', registration({ port: 0 })],
  ['port', registration({ port: '80' })],
  ['protocol', registration({ protocol: 'a b' })],
  ['weight', registration({ weight: -1 })],
  ['weight', registration({ weight: Number.NaN })],
  ['weight', registration({ weight: 1e300 })],
  ['zone', registration({ zone: '' })],
  ['meta', registration({ meta: 'x' })],
  ['meta', registration({ meta: { then: () => undefined } })],
  ['checks', registration({ checks: {} })],
  ['checks[0]', registration({ checks: [null] })],
  ['checks[0].fn', check({ fn: true })],
  ['what', (_, registry) => registry.register(null as Any)],
  ['zone', (_, registry) => registry.service('x', { zone: 'z', balancer: leastPending() })],
  ['checks[0].type', registration({ checks: [{ type: 'grpc' }] })],
  ['checks[0].url', registration({ checks: [{ type: 'http', url: 'file:///x' }] })],
  ['checks[0].ttlMs', registration({ checks: [{ type: 'ttl', ttlMs: 0 }] })],
  ['slowStartMs', registration({ slowStartMs: -1 })],
  ['prot', registration({ prot: 1 })],
  ['address', registration({ address: 'fe80::1%eth0' })],
  ['size', () => subset(0, leastPending(), { of: 'x' })],
  ['of', () => subset(3, leastPending(), {} as Any)],
  ['inner', () => subset(3, undefined as Any, { of: 'x' })],
  ['inner', () => sticky(undefined as Any)],
  ['zone', () => zoneAware(leastPending(), {} as Any)],
  ['options.zon', () => zoneAware(leastPending(), { zon: 'x' } as Any)],
  ['minHealthyLocal', () => zoneAware(leastPending(), { zone: 'x', minHealthyLocal: 0 })],
  ['load', () => consistentHash({ load: 0.5 })],
];

test('each invalid argument is named in the error, and nothing is written', async () => {
  const { world, a, service } = await setUp();
  await register(a, 'a');
  await world.settle();
  const before = await world.keys();
  for (const [argument, call] of cases) {
    const error = await failure((async () => call(service, registryOf(a)))());
    expect([argument, error.code, (error as { argument?: string }).argument, error.message]).toEqual([
      ...[argument, 'ERR_INVALID_ARGUMENT', argument],
      expect.stringMatching(/^\S+ .+/),
    ]);
  }
  await world.settle();
  expect(await world.keys()).toEqual(before);
});
