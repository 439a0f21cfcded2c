import { expect, test, vi } from 'vitest';

// A port is unused until its server has started, and again whenever that restarts.
test('no port is given out twice, by one process or by several', async () => {
  const ports: number[] = [];
  for (let copies = 0; copies < 3; copies++) {
    // Copies of the module share only the operating system, as processes do.
    vi.resetModules();
    const { freePort, freePorts } = await import('../src/demo/free-ports.js');
    ports.push(await freePort(), ...(await Promise.all([freePorts(150), freePorts(150)])).flat());
  }
  expect(new Set(ports).size).toBe(903);
});
