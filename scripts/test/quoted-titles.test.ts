import fs from 'node:fs';
import { expect, it } from 'vitest';

const root = new URL('../../', import.meta.url);
const traps = new URL('packages/recipes/test/TRAPS.md', root);
const tour = new URL('docs/internals/raft-tour.md', root);

/** The first arguments of `describe`, `it` and `test`, and of the functions that `each` and `skipIf` return. */
function titlesIn(file: URL): string[] {
  const calls = fs.readFileSync(file, 'utf8').matchAll(/(?:\b(?:describe|it|test)|\))\(\s*(['"`])(.+?)\1,/g);
  return [...calls].map(([, , title = '']) => title);
}

/** The numbers of the traps that a title names, as in "13, 14: the holder …" or "… (trap 20)". */
function trapsOf(title: string): string[] {
  return /^[\d, ]+:|\btraps? [\d, ]+/.exec(title)?.[0].match(/\d+/g) ?? [];
}

it('the table of traps names only files, titles and trap numbers that exist', () => {
  const references = [...fs.readFileSync(traps, 'utf8').matchAll(/`(\S+\.test\.ts)`(?: › ([^;|]+))?/g)];
  const missing = references.filter(([, file = '', quote = '']) => {
    const titles = titlesIn(new URL(file, /^(packages|examples)\//.test(file) ? root : traps));
    if (!/^(trap )?\d/.test(quote)) return !titles.some((title) => title.includes(quote.trim()));
    const tested = titles.flatMap(trapsOf);
    return [...quote.matchAll(/\d+/g)].some(([trap]) => !tested.includes(trap));
  });
  expect(references.length).toBeGreaterThan(40);
  expect(missing.map(([reference]) => reference)).toEqual([]);
});

it('the tour of Raft quotes only titles that exist', () => {
  const links = [...fs.readFileSync(tour, 'utf8').matchAll(/\[([^\]]+)\]\((\S+\.test\.ts)\)/g)];
  const missing = links.filter(([, quote = '', file = '']) => {
    return !titlesIn(new URL(file, tour)).some((title) => title.includes(quote));
  });
  expect(links.length).toBeGreaterThan(20);
  expect(missing.map(([link]) => link)).toEqual([]);
});
