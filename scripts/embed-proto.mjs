// Copies the gateway's .proto files into a module. A file that is read at run time would be missing from bundles.
import fs from 'node:fs';

const gateway = new URL('../packages/etcd-gateway/', import.meta.url);
const folder = new URL('proto/', gateway);

/** @param {string} name */
function literal(name) {
  const text = fs.readFileSync(new URL(name, folder), 'utf8');
  return `  '${text
    .replace(/\/\/.*/g, '')
    .replace(/\s+/g, ' ')
    .trim()}',\n`;
}

const head = '// Generated from ../../proto by `node scripts/embed-proto.mjs`. Do not edit.\n';
const texts = fs.readdirSync(folder).sort().map(literal).join('');
const source = `${head}export const protoTexts: readonly string[] = [\n${texts}];\n`;
if (process.argv.includes('--print')) process.stdout.write(source);
else fs.writeFileSync(new URL('src/wire/proto-texts.ts', gateway), source);
