// What `npm install git+URL` needs: npm takes only the root of a repository, so the root's `dist` is the package
// `coterie` with all that it needs of the others. npm runs this (`prepare`) in its own clone before it packs, and after
// an install in a checkout. This file is shipped, because `npm pack` of an installed copy runs it too.
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../..', import.meta.url));
const tsc = path.join(root, 'node_modules', 'typescript-native', 'bin', 'tsc');

if (fs.existsSync(tsc)) {
  const { status } = spawnSync(process.execPath, [tsc, '-b', 'packages/coterie'], { cwd: root, stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
  const { bundle, entriesOf } = await import('./bundle.mjs');
  const manifest = JSON.parse(fs.readFileSync(path.join(root, 'package.json'), 'utf8'));
  const from = ['coterie', 'transport-ws', 'store', 'etcd-gateway', 'peer'].map((name) =>
    path.join(root, 'packages', name),
  );
  await bundle({ from, to: path.join(root, 'dist'), ...entriesOf(manifest), whole: true });
} else console.error('nothing was built: the development dependencies are not installed');
