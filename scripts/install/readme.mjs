// The README's commands and its programs, as a reader would copy them.
import fs from 'node:fs';
import { freePorts } from './free-ports.mjs';

const readme = () => fs.readFileSync(new URL('../../README.md', import.meta.url), 'utf8');

/** The README's programs in their order, and how their output begins in a folder without data. */
export const readmePrograms = [
  { name: 'quick-start', prints: 'invoice 1\n' },
  { name: 'three-peers', prints: 'hello\ntrue\n' },
];

/** One of those programs, with ports that are free here: other programs may run beside it. @param {string} name */
export async function readmeProgram(name) {
  const programs = [...readme().matchAll(/^```[jt]s run\n([\s\S]*?)^```/gm)];
  const program = programs[readmePrograms.findIndex((each) => each.name === name)]?.[1];
  if (program === undefined) throw new Error(`the README has no program ${name}`);
  const written = [...new Set(program.match(/(?<=port: )\d+/g))];
  const free = await freePorts(written.length);
  return written.reduce((text, port, i) => text.replaceAll(port, String(free[i])), program);
}

/** The README's samples that continue its first program, each with that program's imports. */
export function readmeFragments() {
  const imports = /^import .*\n/m.exec(readme())?.[0];
  return [...readme().matchAll(/^```[jt]s\n([\s\S]*?)^```/gm)].map(([, code]) => `${imports}${code}`);
}

/** What the README gives `npm install` beside the address of the repository. */
export function gitFlags() {
  const flags = /^npm install (.*?) ?git\+/m.exec(readme())?.[1];
  if (flags === undefined) throw new Error('the README has no npm install');
  return flags.split(' ');
}
