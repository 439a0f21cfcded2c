import { expect, it, vi } from 'vitest';
import { createRegistry } from '../../src/index.js';
import { World } from '../world.js';

function scene() {
  const world = new World();
  const { kv, clock } = world.process('a');
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const service = () => createRegistry(kv, { clock, logger }).service('billing');
  return { warn: logger.warn, service };
}

it('warns of many handles only if they stay open', async () => {
  const { warn, service } = scene();
  service();
  for (let n = 0; n < 1_000; n++) await service().close();
  expect(warn).not.toHaveBeenCalled();
  for (let n = 0; n < 1_000; n++) service();
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringMatching(/service\(\).*'billing'/));
});
