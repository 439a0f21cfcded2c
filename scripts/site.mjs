// A TypeDoc plugin that makes the manual's pages, which are written for GitHub, work as a site.
import fs from 'node:fs';
import path from 'node:path';
import { Application, Converter, MarkdownEvent, RendererEvent } from 'typedoc';

/** The sidebar follows the index: a page is in the first section that links to it. @param {string} file */
function sectionOf(file) {
  const link = path.relative('docs', file).replaceAll(path.sep, '/');
  if (link.startsWith('internals/adr/')) return 'Design decisions';
  const sections = fs.readFileSync('docs/README.md', 'utf8').split(/^## /m);
  const found = link === 'README.md' ? 0 : sections.findIndex((section) => section.includes(`](${link})`));
  return found === 0 ? 'Start' : (sections[found]?.split('\n')[0] ?? 'More');
}

/** TypeDoc omits inline code from a heading's anchor, and GitHub does not. @param {any} parser markdown-it */
function keepCodeInAnchors(parser) {
  parser.core.ruler.push('code-in-anchors', (/** @type {{ tokens: any[] }} */ { tokens }) => {
    for (const token of tokens.flatMap(({ children }) => children ?? []))
      if (token.type === 'code_inline') token.children = [{ type: 'text', content: token.content }];
  });
}

/**
 * TypeDoc's search takes `-` and `:` for query syntax, and finds every page for the word "a". This one requires each
 * word, but ignores short ones beside a longer one.
 *
 * @param {string} file the site's script
 */
function searchForWords(file) {
  const [before, after] = fs.readFileSync(file, 'utf8').split(/\.split\(" "\)\.map\(\w+=>\w+\.length\?`\*[^)]*\)/);
  if (after === undefined) throw new Error(`TypeDoc's search has changed: adapt searchForWords to ${file}`);
  const words = [
    '.split(/[^\\p{L}\\d_]+/u).filter(Boolean)',
    '.filter((w,_,all)=>w.length>2||all.every(v=>v.length<3))',
    '.map(w=>`+*${w}*`)',
  ].join('');
  fs.writeFileSync(file, `${before}${words}${after}`);
}

/** @param {Application} app */
export function load(app) {
  app.on(Application.EVENT_BOOTSTRAP_END, () => app.options.setValue('markdownItLoader', keepCodeInAnchors));

  app.converter.on(Converter.EVENT_CREATE_DOCUMENT, (_context, page) => {
    const file = page.project.files.getReflectionPath(page) ?? '';
    page.name = /^# (.*)/.exec(fs.readFileSync(file, 'utf8'))?.[1]?.replaceAll('`', '') ?? page.name;
    page.frontmatter['group'] = sectionOf(file);
    // As on GitHub, a link to a folder leads to its README.
    const [, folder] = /^(.*)\/README\.md$/.exec(file) ?? [];
    if (folder !== undefined) page.project.files.registerReflectionPath(/** @type {typeof file} */ (folder), page);
  });

  app.renderer.on(
    MarkdownEvent.PARSE,
    (event) => {
      const media = event.page.project.files.getNameToAbsoluteMap();
      // The site has no copy of source folders, so only the link's text stays.
      const html = event.parsedText.replace(/<a href="[./]*media\/([^"#]+)">(.*?)<\/a>/gs, (link, name, text) =>
        fs.statSync(media.get(name) ?? '').isFile() ? link : text,
      );
      const drawn = html.replace(/<pre><code class="mermaid">(.*?)<\/code>.*?<\/pre>/gs, (_block, source) => {
        return `<pre class="mermaid" style="background: white">${source}</pre>`;
      });
      const script = path.posix.relative(path.posix.dirname(event.page.url), 'assets/mermaid.js');
      event.parsedText = drawn === html ? html : `${drawn}<script defer src="${script}"></script>`;
    },
    // After the Markdown has become HTML.
    -100,
  );

  app.renderer.on(RendererEvent.END, ({ outputDirectory }) => {
    fs.copyFileSync('node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js', `${outputDirectory}/assets/mermaid.js`);
    searchForWords(`${outputDirectory}/assets/main.js`);
  });
}
