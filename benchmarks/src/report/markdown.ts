import type { Ratio } from '../method/stability.js';

/** The first line is the header. All columns but the first are aligned to the right. */
export function markdownTable([header = [], ...lines]: readonly (readonly string[])[]): string {
  const rule = header.map((_, i) => (i === 0 ? '---' : '--:'));
  return [header, rule, ...lines].map((cells) => `| ${cells.join(' | ').replaceAll('\n', '<br>')} |`).join('\n');
}

/** Such as `0.57× unresolved`. */
export const ratioText = ({ value, unresolved }: Ratio): string =>
  `${value.toFixed(2)}×${unresolved ? ' unresolved' : ''}`;

/** The text of each block of a page, by its name. */
export type Blocks = Readonly<Record<string, string>>;

/** The blocks that one stored run fills. */
export interface PageBlocks {
  readonly readme: Blocks;
  readonly performance: Blocks;
}

/** Replaces the text between `<!-- bench:NAME -->` and the next `<!-- /bench -->`. */
export function withBlocks(page: string, text: string, blocks: Blocks): string {
  return Object.entries(blocks).reduce((result, [name, content]) => {
    const marker = `<!-- bench:${name} -->`;
    const start = result.indexOf(marker) + marker.length;
    const end = result.indexOf('<!-- /bench -->', start);
    if (!result.includes(marker) || end < 0 || result.slice(start, end).includes('<!-- bench:')) {
      throw new Error(`${page} lacks the block ${marker} … <!-- /bench -->`);
    }
    return `${result.slice(0, start)}\n\n${content}\n\n${result.slice(end)}`;
  }, text);
}
