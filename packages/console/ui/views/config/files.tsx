import type { Edit } from '../../../src/protocol.js';
import { read } from '../../api.js';
import { plural, sentence } from '../../format.js';
import { ask } from '../../parts/dialog.js';
import { Field } from '../../parts/layout.js';
import { Notice } from '../../parts/states.js';
import type { Place } from './changes.js';

type Items = Record<string, unknown>;

/** The recipes' own functions. They run here, because a large file would block the member for seconds. */
interface Formats {
  parseConfig(
    bytes: Uint8Array,
    format: string,
  ): Promise<{ items: Items; warnings: readonly { line: number; message: string }[] }>;
  formatConfig(release: { items: Items; secrets: readonly string[] }, format: string): Promise<string>;
  impliedType(text: string, current: unknown, remedy: string): 'text' | 'json';
}

export const loadFormats = (): Promise<Formats> =>
  import(new URL('console-formats.js', location.href).href) as Promise<Formats>;
const formats = ['yaml', 'json', 'env', 'properties'];
const formatOptions = () => formats.map((format) => <option>{format}</option>);
/** One byte more than the reader accepts, so that it reports its limit. */
const readBytesMax = 4 * 2 ** 20 + 1;

function formatOf({ name }: File): string {
  const extensions = name.toLowerCase().split('.').slice(1);
  const format = extensions.map((each) => (each === 'yml' ? 'yaml' : each)).findLast((each) => formats.includes(each));
  if (format === undefined) throw new Error(`the name '${name}' does not show the format: choose one`);
  return format;
}

/** Turns a file into edits of the draft, which the user then reviews as usual. */
export function askToImport(place: Place, edits: readonly Edit[], setEdits: (edits: readonly Edit[]) => void): void {
  ask('Import a file', {
    confirm: 'Add to draft',
    body: (
      <>
        <Field label="File" hint="Each top-level key becomes an item. Nothing is published until you review the draft.">
          <input name="file" type="file" required />
        </Field>
        <div class="pair">
          <Field label="Format">
            <select name="format">
              <option value="">By file name</option>
              {formatOptions()}
            </select>
          </Field>
          <Field label="Other items" hint="Secrets are always kept.">
            <select name="others">
              <option value="delete">Delete</option>
              <option value="keep">Keep</option>
            </select>
          </Field>
        </div>
      </>
    ),
    async run(field) {
      const file = field('file') as unknown as File;
      const merge = field('others') === 'keep';
      const bytes = new Uint8Array(await file.slice(0, readBytesMax).arrayBuffer());
      const { items, warnings } = await (await loadFormats()).parseConfig(bytes, field('format') || formatOf(file));
      const preview = await read('preview', { ...place, edits: [], file: { json: JSON.stringify(items), merge } });
      const kept = edits.filter(({ key, secret }) => !Object.hasOwn(items, key) && (merge || secret !== undefined));
      setEdits([...kept, ...preview.changes.map(({ key, to }) => ({ key, json: to, base: preview.expect }))]);
      const notes = [...warnings.map(({ line, message }) => `line ${line}: ${message}`), ...preview.warnings];
      if (preview.changes.length === 0) notes.push('the file changes no item');
      if (notes.length > 0)
        ask(preview.changes.length === 0 ? 'Nothing to import' : `Imported with ${plural(notes.length, 'warning')}`, {
          body: notes.map((note) => <Notice tone="warn">{sentence(note)}</Notice>),
        });
    },
  });
}

export function askToExport(place: Place): void {
  ask('Export the main release', {
    confirm: 'Download',
    body: (
      <Field label="Format" hint="Secrets and unpublished edits are not exported.">
        <select name="format">{formatOptions()}</select>
      </Field>
    ),
    async run(field) {
      const [writer, release] = await Promise.all([loadFormats(), read('export', place)]);
      const link = document.createElement('a');
      link.href = URL.createObjectURL(new Blob([await writer.formatConfig(release, field('format'))]));
      link.download = `${place.namespace.replaceAll('/', '-')}-v${release.version}.${field('format')}`;
      link.click();
      setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
    },
  });
}
