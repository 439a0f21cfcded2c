import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { changesOf, originalOf } from '../mutation/broken-export.mjs';
import { mutants } from '../mutation/mutants.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));

describe('the mutants of the simulator', () => {
  it('have unique names', () => {
    expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
  });

  it.each(mutants.flatMap(changesOf))('$name replaces a function that exists', async (mutant) => {
    const file = path.join(root, 'packages', `${mutant.place[0].replace('/', '/src/')}.ts`);
    expect(typeof originalOf(mutant, await import(file))).toBe('function');
  });
});

describe('the table of what the tests of Raft cover', () => {
  const folder = path.join(root, 'packages/raft/test');
  const page = readFileSync(path.join(folder, 'COVERAGE.md'), 'utf8');

  it('names files and tests that exist', () => {
    const rows = page.split('\n').filter((line) => /^\| b?\d+ \|/.test(line));
    const missing = rows.flatMap((row) => {
      const tests = row.split(' | ').slice(2).join(' | ').slice(0, -2).split('<br>');
      return tests.filter((test) => !isThere(test));
    });
    expect(rows.length).toBeGreaterThan(100);
    expect(missing).toEqual([]);
  });

  /** @param test `` `file` › title of a block › title `` */
  function isThere(test: string): boolean {
    const [file = '', ...titles] = test.replaceAll('\\|', '|').split(' › ');
    const name = file.replaceAll('`', '');
    const found = path.join(name.startsWith('packages/') ? root : folder, name);
    if (titles.length === 0 || !existsSync(found)) return false;
    const source = readFileSync(found, 'utf8').replaceAll("\\'", "'");
    return titles.every((title) => source.includes(title.replace(/^'(.*)'$/, '$1')) || isFilledIn(source, title));
  }

  /** Whether a title comes of one with places to fill in: `refuses %s`, `$name commits`. */
  function isFilledIn(source: string, title: string): boolean {
    const place = /%[a-z]|\$\{[^}]*\}|\$[\w.]+/;
    const templates = [...source.matchAll(/(['"`])((?:(?!\1).)*)\1/g)].map(([, , text = '']) => text);
    return templates.some((text) => {
      const parts = text.split(place).map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, '\\$&'));
      return parts.length > 1 && parts.join('').length > 8 && new RegExp(`^${parts.join('.+')}$`).test(title);
    });
  }
});
