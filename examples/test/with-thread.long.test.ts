import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

const preload = new URL('./with-thread/preload.mjs', import.meta.url).href;
const all = ['live-config', 'sessions', 'job-runner', 'rolling-deploy'];
const chosen = process.env['COTERIE_THREAD_EXAMPLES'] === 'all' ? all : all.slice(0, 1);

// Each example checks its own results, and exits 0 only if they are right.
it.each(chosen)("the example %s passes with the engine's thread", { timeout: 300_000 }, (name) => {
  const main = fileURLToPath(new URL(`../dist/${name}/main.js`, import.meta.url));
  const env = { ...process.env, NODE_OPTIONS: `--import=${preload}` };
  const { status, stdout, stderr } = spawnSync(process.execPath, [main], { env, encoding: 'utf8', timeout: 280_000 });
  expect(status, `${stdout}\n${stderr}`).toBe(0);
  expect(stderr).toContain('has an engine thread');
});
