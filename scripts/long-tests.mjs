// Runs in full the generated tests of which CI runs a sample. Both print their seed.
//
//   npm run fuzz -- [--inputs 1000000] [--seed N]   damaged input for the decoders of the store, the log and the wire
//   npm run faults -- [--seed N]                    every kind of fault or crash at every disk call
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { runNode } from './run/child.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const [what, ...rest] = process.argv.slice(2);
const { values } = parseArgs({
  args: rest,
  options: { inputs: { type: 'string', default: '1000000' }, seed: { type: 'string' } },
});

/** @param {string} name @param {string} text */
function number(name, text) {
  if (!/^\d{1,12}$/.test(text)) throw new Error(`--${name} is a number, not ${text}`);
  return text;
}

const seed = number('seed', values.seed ?? String(Date.now() % 1_000_000_000));
/** @type {Record<string, { folders: string[], environment: Record<string, string> }>} */
const suites = {
  fuzz: {
    folders: ['mvcc', 'wal', 'transport-ws', 'peer', 'etcd-gateway'].map((name) => `packages/${name}/test/fuzz`),
    environment: { COTERIE_FUZZ_INPUTS: number('inputs', values.inputs), COTERIE_FUZZ_SEED: seed },
  },
  faults: {
    folders: ['packages/mvcc/test/faults', 'packages/peer/test/recovery/offline-faults.long.test.ts'],
    environment: { COTERIE_FAULTS: 'all', COTERIE_FAULTS_SEED: seed },
  },
};
const suite = what === undefined || !Object.hasOwn(suites, what) ? undefined : suites[what];
if (suite === undefined) throw new Error(`usage: node scripts/long-tests.mjs <${Object.keys(suites).join('|')}>`);
console.log(`seed ${seed}`);
Object.assign(process.env, suite.environment);
const vitest = path.join(root, 'node_modules/vitest/vitest.mjs');
const { code } = await runNode(vitest, ['run', ...suite.folders], { cwd: root });
process.exitCode = code ?? 1;
