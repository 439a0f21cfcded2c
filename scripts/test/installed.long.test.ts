// The workspace's packages, packed and installed outside the checkout. `npm run outside` checks the release and git.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { entryPoints, loadedCode } from '../install/entry-points.mjs';
import { Folder } from '../install/folder.mjs';
import { inJest, inNode, libraries } from '../install/integrations.mjs';
import { nest11, nest12, nestApplication, nestTests } from '../install/nest.mjs';
import { pinned } from '../install/versions.mjs';
import { publicPackages } from '../install/workspace.mjs';
import { releasePackages } from '../release/packages.mjs';

const timeout = 400_000;
const install = ['install', '--no-audit', '--no-fund', '--ignore-scripts', '--prefer-offline'];
const registry = { 'the npm registry (set CI=1)': process.env['CI'] !== undefined };

describe.skipIf(lacks(registry))('installed from tarballs', { timeout }, () => {
  let folder: Folder;
  let tarballs: string[];

  beforeAll(() => {
    folder = new Folder();
    tarballs = releasePackages(folder.path, publicPackages());
    folder.npm(...install, ...tarballs, ...pinned('@types/node'));
  }, timeout);
  afterAll(() => folder.remove());

  it('needs no optional library, and gives require the ES build', () => void entryPoints(folder));

  describe('with the libraries and Nest 11', () => {
    beforeAll(() => void folder.npm(...install, ...libraries, ...nest11), timeout);

    it('loads only the code of the entry point', () => void loadedCode(folder));
    it('runs each integration as ESM and as CommonJS', () => void inNode(folder));
    it("runs in jest's default set-up", () => void inJest(folder));
    it('compiles, runs and tests a Nest application as CommonJS', () => {
      expect(nestApplication(folder, 'commonjs')).toBe('WithOptions\nWithFactory\n');
      expect(nestTests(folder)).toBe(2);
    });
  });

  it('compiles and runs a Nest 12 application as ESM', () => {
    const twelve = new Folder();
    try {
      twelve.npm(...install, ...tarballs, ...nest12);
      expect(nestApplication(twelve, 'module')).toBe('WithOptions\nWithFactory\n');
    } finally {
      twelve.remove();
    }
  });
});
