import fs from 'node:fs';
import path from 'node:path';
import { Folder, root } from '../install/folder.mjs';
import { packTo } from '../install/pack.mjs';
import { standAlonePackages, withDependencies } from '../install/workspace.mjs';
import { publishedManifest, publishedPage } from './tarball.mjs';

/** Copies a README with the pages of the manual that it links to. @param {string} from @param {string} to */
function stagePages(from, to) {
  const readme = fs.readFileSync(path.join(from, 'README.md'), 'utf8').replaceAll('](../../docs/', '](docs/');
  fs.writeFileSync(path.join(to, 'README.md'), readme);
  const linked = new Set(readme.match(/(?<=\]\()docs\/[^)#]+\.md/g));
  for (const page of linked) fs.cpSync(path.join(root, page), path.join(to, page));
  for (const page of ['README.md', ...linked]) fs.writeFileSync(path.join(to, page), publishedPage(to, page));
}

/**
 * Packs the last build of the wanted packages, and of the packages that they need.
 *
 * Each tarball names the others as files beside it. Given a version, npm would ask a registry even for a tarball
 * that it has, and replace a missing one with whatever is published under that name.
 *
 * @param {string} destination an existing folder
 * @returns {string[]} the paths of the tarballs
 */
export function releasePackages(destination, wanted = standAlonePackages()) {
  const packages = withDependencies(wanted);
  const stage = new Folder();
  try {
    const staged = packages.map(({ dir, dependencies }) => {
      const to = path.join(stage.path, path.basename(dir));
      const { files } = JSON.parse(fs.readFileSync(path.join(dir, 'package.json'), 'utf8'));
      for (const file of [...files, 'LICENSE'])
        fs.cpSync(path.join(dir, file), path.join(to, file), { recursive: true });
      fs.cpSync(path.join(root, 'NOTICE'), path.join(to, 'NOTICE'));
      stagePages(dir, to);
      // Private, because file dependencies do not work from a registry.
      const manifest = { ...publishedManifest(dir), private: true };
      for (const { name, tarball } of packages)
        if (dependencies.includes(name)) manifest.dependencies[name] = `file:${tarball}`;
      fs.writeFileSync(path.join(to, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
      return to;
    });
    return packTo(stage, staged, destination);
  } finally {
    stage.remove();
  }
}
