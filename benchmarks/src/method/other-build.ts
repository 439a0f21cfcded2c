// `--against`: this checkout's benchmark programs on the packages of another build, so that only the product differs.
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const programs = fileURLToPath(new URL('..', import.meta.url));
const checkout = path.resolve(programs, '../..');
const releasesModule = pathToFileURL(path.join(checkout, 'packages/coterie/test/released/released-build.mjs'));

interface StoredReleases {
  readonly releasesWithBuilds: readonly string[];
  readonly fixture: (release: string, name: string) => string;
  readonly installRelease: (release: string, folder: string) => void;
}

/** The name of a Coterie system when it runs on the other build. */
export const otherName = (system: string): string => system.replace(/^coterie/, 'other');

/** The reverse of `otherName`. */
export const ownName = (system: string): string => system.replace(/^other/, 'coterie');

/** A program of the benchmarks, in the folder that `installOtherBuild` returned. Without one, the program itself. */
export const inBuild = (program: URL, build: string | undefined): URL =>
  build === undefined
    ? program
    : pathToFileURL(path.join(build, 'dist', path.relative(programs, fileURLToPath(program))));

/**
 * @param against the version of a stored release, or the path of a built checkout
 * @returns a new folder below `folder`
 * @throws Error if `against` is neither
 */
export async function installOtherBuild(against: string, folder: string): Promise<string> {
  const outer = fs.mkdtempSync(path.join(folder, 'other-'));
  const build = path.join(outer, 'build');
  fs.mkdirSync(path.join(build, 'node_modules'), { recursive: true });
  if (fs.existsSync(path.join(against, 'packages/coterie/dist/index.js'))) {
    for (const name of ['coterie', '@coterie']) link(against, build, path.join('node_modules', name));
  } else {
    await installRelease(against, build);
  }
  // Node looks there for what the build lacks: the clients and frameworks that the programs import.
  link(checkout, outer, 'node_modules');
  fs.cpSync(programs, path.join(build, 'dist'), { recursive: true });
  fs.writeFileSync(path.join(build, 'package.json'), '{ "type": "module" }\n');
  return build;
}

function link(from: string, to: string, name: string): void {
  fs.symlinkSync(path.resolve(from, name), path.join(to, name), 'junction');
}

/** Unpacks a stored release into `build`. @throws Error if there is none of this version */
export async function installRelease(version: string, build: string): Promise<void> {
  const stored = (await import(releasesModule.href)) as StoredReleases;
  const versions = stored.releasesWithBuilds.map((release) => {
    const manifest = fs.readFileSync(stored.fixture(release, 'manifest.json'), 'utf8');
    return (JSON.parse(manifest) as { version: string }).version;
  });
  const release = stored.releasesWithBuilds[versions.indexOf(version)];
  if (release === undefined) {
    throw new Error(`${version} is neither a built checkout nor a stored release (${versions.join(', ')})`);
  }
  stored.installRelease(release, build);
}
