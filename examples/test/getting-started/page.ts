import fs from 'node:fs';
import { freePorts } from '../../src/demo/free-ports.js';

/** What a reader types, and the lines that the page then shows on the terminal. */
export interface Step {
  readonly commands: string;
  readonly shows: readonly string[];
  /** A tool that the commands need, and that their test must set up. */
  readonly needs?: string;
}

/** One `##` section of a page. */
export interface Section {
  readonly title: string;
  readonly steps: readonly Step[];
}

/** A page that a reader follows: files to write, and commands to type. */
export interface Page {
  readonly files: ReadonlyMap<string, string>;
  readonly sections: readonly Section[];
}

const block = /^```(\w+)(?: ([^\n]*))?\n([\s\S]*?)^```/gm;

/**
 * Reads the blocks of a page: one whose fence names a file (`ts service.mjs`) is that file, `sh run` is typed, and a
 * `text` block behind it is what must appear.
 */
export function readPage(text: string): Page {
  const files = new Map<string, string>();
  const sections = text.split(/^## /m).map((part) => {
    const steps: Step[] = [];
    for (const [, language, words = '', code = ''] of part.matchAll(block)) {
      const [first = '', needs] = words.split(' ');
      if (/^[\w.-]+$/.test(first) && (first.includes('.') || first === 'Dockerfile')) files.set(first, code);
      else if (language === 'sh' && first === 'run') {
        steps.push({ commands: code, shows: [], ...(needs === undefined ? {} : { needs }) });
      } else if (language === 'text' && steps.length > 0) {
        steps.push({ ...steps.pop()!, shows: code.trimEnd().split('\n') });
      }
    }
    return { title: part.slice(0, part.indexOf('\n')), steps };
  });
  return { files, sections: sections.filter(({ steps }) => steps.length > 0) };
}

/** Reads pages of the manual as one, so that a port that they share is replaced by the same free port. */
export async function readGuides(...names: string[]): Promise<Page> {
  const texts = names.map((name) => fs.readFileSync(new URL(`../../../docs/${name}.md`, import.meta.url), 'utf8'));
  return readPage(await withFreePorts(texts.join('\n')));
}

/** The first program of the README, with which a reader of the guide begins. */
export async function quickStart(readme: URL): Promise<string> {
  const program = /^```[jt]s run\n([\s\S]*?)^```/m.exec(await withFreePorts(fs.readFileSync(readme, 'utf8')))?.[1];
  if (program === undefined) throw new Error(`${readme.pathname} has no quick start`);
  return program;
}

/** The page with ports that nobody uses in the place of those that it names: several tests run at a time. */
async function withFreePorts(text: string): Promise<string> {
  const port = /\b[37]00\d\b/g;
  const named = [...new Set(text.match(port))];
  const free = await freePorts(named.length);
  return text.replace(port, (found) => String(free[named.indexOf(found)]));
}
