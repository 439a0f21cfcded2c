import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { filesBelow } from '@coterie/test-support/archive';
import { compileFaults, programFaults } from './compile-programs.js';
import { exportedNames, goneNames, type ExportedNames } from '@coterie/test-support/exported-names';
import { checkout, fixture, installRelease, releasesWithBuilds } from './released-build.mjs';

const today = path.join(checkout, 'node_modules');

const twinMethods = ['getMany', 'ttl', 'expire', 'history', 'publish', 'subscribe', 'subscribers'];

/** The upgrade steps of the changelog, as edits of a release's declarations. A program that has taken them compiles. */
const upgradeSteps = [
  // The directory is required.
  [/^( +)dataDir\?: string \| undefined;/gm, '$1dataDir: string;'],
  [/\bdir\?: string \| undefined;/g, 'dir: string;'],
  [/(function openStore\w*\(options)\?/g, '$1'],
  // So is the prefix of an Express rate-limit store.
  [/(class CoterieRateLimitStore [^]*?constructor\(kv: \w+, options)\?: (\w+)/g, '$1: $2 & { prefix: string }'],
  // A `Kv` has the methods that only its twins had.
  [/\binterface Kv<K = string, V = string> \{/g, `$& ${twinMethods.map((name) => `${name}: any;`).join(' ')}`],
  [/(interface ClusterClient extends) Client, CoterieKv/g, '$1 CoterieKv, Client'],
  // Only Coterie creates a `KvLifecycle`, and it has always had its optional members.
  [/(\bclass KvLifecycle [^]*?\bclosing)\?([^]*?\bposition)\?([^]*?\benlist)\?/g, '$1$2$3'],
] as const;

function takeUpgradeSteps(modules: string): void {
  for (const [file, content] of filesBelow(modules)) {
    if (!/^(coterie|@coterie)\/.*\.d\.ts$/.test(file)) continue;
    const edited = upgradeSteps.reduce((text, [was, now]) => text.replace(was, now), String(content));
    fs.writeFileSync(path.join(modules, file), edited);
  }
}

/** Only programs that follow the user docs are promised to keep working. */
function documented(release: string, exported: ExportedNames): ExportedNames {
  const promised = new Set(fs.readFileSync(fixture(release, 'documented.txt'), 'utf8').split(/\r?\n/));
  const entries = Object.entries(exported).map(([entry, names]) => {
    const kept = Object.entries(names).filter(([name]) => promised.has(`${entry}: ${name}`));
    return [entry, Object.fromEntries(kept)] as const;
  });
  return Object.fromEntries(entries.filter(([, names]) => Object.keys(names).length > 0));
}

describe.each(releasesWithBuilds)('programs written for %s', (release) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-programs-'));
  const released = path.join(folder, 'node_modules');
  let was: ExportedNames;
  beforeAll(() => {
    installRelease(release, folder);
    fs.symlinkSync(path.join(today, '@types'), path.join(released, '@types'), 'junction');
    was = documented(release, exportedNames(released));
    takeUpgradeSteps(released);
  });
  afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

  test('find every documented name and its members', () => {
    expect(Object.values(was).flatMap(Object.keys).length).toBeGreaterThan(400);
    const now = exportedNames(today);
    expect(goneNames(was, now)).toEqual([]);
    // It would notice.
    expect(goneNames({ coterie: { ...was.coterie, gone: [], openPeer: ['gone'] } }, now)).toEqual([
      'coterie: openPeer.gone',
      'coterie: gone',
    ]);
  });

  test('compile: an application, with the types that it names', () => {
    const program = fs.readFileSync(new URL('user-program.ts', import.meta.url), 'utf8');
    // It is one for the released build.
    for (const modules of [today, released]) expect(programFaults(program, modules)).toEqual([]);
  });

  test('compile: every function, class and option still accepts the types that it accepted', () => {
    expect(compileFaults(released, was, today)).toEqual([]);

    // It would notice an option that takes less than it took.
    const changed = [...filesBelow(released)].filter(([file, text]) => {
      if (!/^(coterie|@coterie.peer).dist.*\.d\.ts$/.test(file)) return false;
      const option = 'leaseReads?: boolean';
      const more = String(text).replace(option, `${option} | 'more'`);
      fs.writeFileSync(path.join(released, file), more);
      return more !== String(text);
    });
    expect(changed).toHaveLength(1);
    expect(compileFaults(released, { coterie: { openPeer: ['()'] } }, today)).toHaveLength(1);
  });
});
