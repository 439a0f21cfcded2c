import dotenv from 'dotenv';
import { describe, expect, test } from 'vitest';
import { parse as parseYaml } from 'yaml';
import { formatConfig, parseConfig, type ConfigFormat } from '../../src/index.js';

const formats = ['json', 'yaml', 'env', 'properties'] as const;
const itemsOf = async (source: string | Uint8Array, format: ConfigFormat) => (await parseConfig(source, format)).items;
const warnedLines = async (source: string | Uint8Array, format: ConfigFormat) =>
  (await parseConfig(source, format)).warnings.map(({ line }) => line);

describe.each([
  ['json', '{\n  "pin": "007",\n  "text": "Grüße 😀\\nbye"\n}\n'],
  ['yaml', 'pin: 007\ntext: |-\n  Grüße 😀\n  bye\n'],
  ['env', 'export pin=007 # comment\ntext="Grüße 😀\nbye"\n'],
  ['properties', 'pin : 007\ntext=Grüße 😀\\n\\\n   bye\n'],
] as const)('a %s file', (format, text) => {
  test.each([
    ['as a string', text],
    ['with a BOM', Buffer.from(`\ufeff${text}`)],
    ['as a string with a BOM', `\ufeff${text}`],
    ['with CRLF', Buffer.from(text.replaceAll('\n', '\r\n'))],
    ['with CR', text.replaceAll('\n', '\r')],
    ['with blank lines', `\n\n${text}\n  \n\n`],
    ['without a final line break', text.trimEnd()],
  ])('gives the same items %s', async (_, source) => {
    expect(await itemsOf(source, format)).toEqual({ pin: '007', text: 'Grüße 😀\nbye' });
  });

  test.each([
    ['UTF-16LE', Buffer.from(`\ufeff${text}`, 'utf16le')],
    ['UTF-16BE', Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
    ['UTF-16 without a BOM', Buffer.from(text, 'utf16le')],
    ['UTF-16 that is also valid UTF-8', Buffer.from(text.replace('üße 😀', ''), 'utf16le')],
    ['ISO 8859-1', Buffer.from(text.replace('😀', ''), 'latin1')],
  ])('is refused in %s', async (_, source) => {
    await expect(parseConfig(source, format)).rejects.toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
      message: expect.stringContaining('save it as UTF-8'),
    });
  });
});

describe('types', () => {
  test('YAML scalars keep their text unless it converts without loss', async () => {
    const texts = ['007', 'NO', '1e3', '1.10', '0x1F', '12:30', 'on', '.inf', '12345678901234567890'];
    const { items, warnings } = await parseConfig(texts.map((text, at) => `k${at}: ${text}`).join('\n'), 'yaml');
    expect(Object.values(items)).toEqual(texts);
    expect(warnings.map(({ line }) => line)).toEqual(texts.map((_, at) => at + 1));
    const typed = 'a: [8080, -0.5, true, False, ~, "1", 2026-01-02, !!float 1e3, !!str 5]\n007: x\nb:';
    expect(await itemsOf(typed, 'yaml')).toEqual({
      a: [8080, -0.5, true, false, null, '1', '2026-01-02', 1000, '5'],
      '007': 'x',
      b: null,
    });
  });

  test('a %YAML 1.1 directive does not retype scalars', async () => {
    expect(await itemsOf('%YAML 1.1\n---\na: NO\nb: 010\n---\n', 'yaml')).toEqual({ a: 'NO', b: '010' });
  });

  test.each(['env', 'properties'] as const)('%s values are text unless a comment declares JSON', async (format) => {
    const items = await itemsOf('a=NO\n# @type json\nb=1e3\nc=1e3\nd=true\ne=\n', format);
    expect(items).toEqual({ a: 'NO', b: 1000, c: '1e3', d: 'true', e: '' });
    expect(await itemsOf('# @type json\n# a=1\n# @type json\n\nb=2\n# @type json\n# c=3', format)).toEqual({ b: 2 });
  });

  test('YAML aliases and merge keys are expanded', async () => {
    const items = await itemsOf('a: &a {x: 1, y: 1}\nb: &b {y: 2, z: 2}\nc: {x: 3, <<: [*a, *b]}\nd: *a', 'yaml');
    expect([items['c'], items['d']]).toEqual([{ x: 3, y: 1, z: 2 }, items['a']]);
  });
});

describe('ambiguous and invalid files', () => {
  test.each<[ConfigFormat, string | Uint8Array, number, string]>([
    ['json', '{"a": {"b": 1,\n"b": "hunter2"}}', 2, 'duplicate key "b", first defined on line 1'],
    ['yaml', 'a: 1\n\n"a": hunter2', 3, 'duplicate key "a", first defined on line 1'],
    ['env', 'a="1\n2"\nexport a=hunter2', 3, 'duplicate key "a", first defined on line 1'],
    ['properties', 'a=1\\\n2\n\\u0061:hunter2', 3, 'duplicate key "a", first defined on line 1'],
    ['json', '{\n"a": hunter2}', 2, 'invalid JSON'],
    ['json', '{\n// hunter2\n}', 2, 'comments are not allowed'],
    ['json', '```json\n{}', 1, 'code fence'],
    ['json', '{"a":\u00a01}', 1, 'no-break space'],
    ['json', "{'a': 'hunter2'}", 1, 'straight double quotes'],
    ['json', '{"a": "hunter2\t"}', 1, 'unescaped line break or tab'],
    ['json', '{"a": "hunter2', 1, 'unexpected end'],
    ['json', Uint8Array.of(0, 0, 0, 123), 1, 'save it as UTF-8'],
    ['env', 'a=1\nb="hunter2', 2, 'the quote is not closed'],
    ['env', 'a=hunter2\u2028x', 1, 'line separator'],
    ['properties', '=hunter2', 1, 'the key is empty'],
    ['yaml', 'a: !!float hunter2', 1, 'not a decimal number'],
    ['yaml', 'a:\n  <<: hunter2', 2, 'needs a mapping'],
    ['yaml', 'a: !custom [hunter2]', 1, 'tag'],
    ['json', '{\n"a": 007}', 2, 'leading zero'],
    ['json', '{"a": 1,\n}', 2, 'trailing comma'],
    ['json', '{\n"a": "C:\\dir"}', 2, 'backslash'],
    ['json', '{\n"a": [1', 2, 'invalid JSON'],
    ['json', '{}\n{}', 2, 'invalid JSON'],
    ['json', '{\n"a": 9007199254740993}', 2, 'rounding'],
    ['json', '{\n"a": 1e400}', 2, 'rounding'],
    ['json', '{\n"a": NaN}', 2, 'no NaN'],
    ['json', '[1]', 1, 'must be an object'],
    ['yaml', 'a: 1\n---\nb: 2', 2, 'second YAML document'],
    ['yaml', 'a:\n\tb: 1', 2, 'tabs'],
    ['yaml', 'a: 1\nb: "\\hunter2"', 2, 'escape'],
    ['yaml', 'a: 1\nb: |hunter2', 2, 'invalid YAML'],
    ['yaml', 'a: 1\nb: !hunter2', 2, 'starts with "!"'],
    ['yaml', 'a: 1\nb: *hunter2', 2, 'starts with "*"'],
    ['yaml', 'a: 1\nb: &hunter2', 2, 'starts with "&"'],
    ['yaml', 'a: &a 1\nb: &a [*a]', 2, 'circular'],
    ['yaml', 'a: !!int 010', 1, 'does not match'],
    ['yaml', 'a: {{ hunter2 }}', 1, 'key must be text'],
    ['yaml', 'a=hunter2', 1, 'must be a mapping'],
    ['env', 'a=1\nb={"color":"#hunter2"}', 2, 'single quotes'],
    ['env', 'a=1\nb={"note":"see #hunter2"}', 2, 'single quotes'],
    ['env', 'a=1\nhunter2', 2, 'expected KEY=value'],
    ['env', 'a="hunter2\nb="x"', 1, 'not closed'],
    ['env', 'a="x\\"hunter2"', 1, 'escaped quotes'],
    ['env', "a='x'hunter2", 1, 'follows the closing quote'],
    ['env', '# @type json\na=hunter2', 2, 'invalid JSON'],
    ['env', Buffer.from('a=1\nb=hunter2é', 'latin1'), 2, 'not valid UTF-8'],
    ['env', Buffer.from('a=1\nb=2', 'utf16le').toString(), 1, 'wrong encoding'],
    ['env', ' \n', 1, 'empty'],
    ['env', '# a=hunter2\n\n', 1, 'no items'],
    ['properties', '! a=hunter2\n# b=2\n', 1, 'no items'],
    ['yaml', '---\n# a: hunter2\n', 1, 'no items'],
    ['env', '# @type json\n# a=hunter2\nb=1e3', 3, '@type json'],
    ['properties', '# @type json\n! a=hunter2\nb=1e3', 3, '@type json'],
    ['properties', 'a=1\nb=\\uhunter2', 2, 'backslash'],
    ['properties', 'a=1\nb=C:\\hunter2', 2, 'backslash'],
    ['properties', 'a=1\n[section]', 2, 'no sections'],
    ['properties', 'a=1\n#---\nb=hunter2', 2, 'second document'],
    ['properties', 'a=1\r\n\r\n!--- \r\n\r\na=hunter2', 3, 'second document'],
    ['properties', 'a=1\n#---\n# dev\nspring.config.activate.on-profile=hunter2', 2, 'second document'],
    ['properties', 'a=1\n---\nb=hunter2', 2, 'second document'],
    ['yaml', 'a: 1\nb:\u00a0hunter2\nc: 3', 2, 'no-break space'],
    ['yaml', 'a:\u00a0hunter2', 1, 'no-break space'],
    ['yaml', 'a:\n  b:\u00a0hunter2', 2, 'no-break space'],
    ['yaml', 'a:\n\u00a0\u00a0b: hunter2', 2, 'no-break space'],
    ['yaml', 'a:\n  - x\n  -\u202fhunter2', 3, 'no-break space'],
    ['yaml', 'a: 1\n\u00a0\nb: hunter2', 2, 'no-break space'],
    ['yaml', 'a: "hunter2"\u00a0\nb: 1', 1, 'no-break space'],
    ['yaml', '```yaml\na: hunter2\n```\n', 1, 'Markdown'],
    ['yaml', '  ```yaml\n  a: hunter2\n  ```\n', 1, 'Markdown'],
    ['yaml', '# app\n```yaml title="x"\na: hunter2\n', 2, 'Markdown'],
    ['yaml', 'a:\n  ~~~yaml\n  b: hunter2\n', 2, 'Markdown'],
    ['properties', '\n  ```properties title="x"\na=hunter2\n', 2, 'Markdown'],
    ['yaml', 'a/b:\u00a0hunter2\nb: 2', 1, 'no-break space'],
    ['yaml', '/my files/**:\u00a0hunter2\nb: 2', 1, 'no-break space'],
    ['yaml', 'a: hunter2\n~~~\n', 2, 'Markdown'],
    ['env', '\n```sh\na=hunter2\n```\n', 2, 'Markdown'],
    ['properties', '```properties\na=hunter2\n```\n', 1, 'Markdown'],
  ])('%s %j is refused with its line and cause, and without the value', async (format, source, line, cause) => {
    const error = (await parseConfig(source, format).catch((thrown: unknown) => thrown)) as Error;
    expect(error).toMatchObject({ code: 'ERR_INVALID_ARGUMENT', line, message: expect.stringContaining(cause) });
    expect(error.message).toMatch(new RegExp(`^line ${line}: `));
    expect(error.stack).not.toContain('hunter2');
    expect(error.cause).toBeUndefined();
  });

  test('differences between dialects are reported with their lines', async () => {
    expect(await warnedLines('a=${HOME}\nb=\'$HOME\'\nc="x\\ty"\nd=x\\\ne=“x”', 'env')).toEqual([1, 3, 4, 5]);
    expect(await warnedLines('a=1 \nb=2\nc="3"\nd 4', 'properties')).toEqual([1, 3, 4]);
    expect(await warnedLines('a: # comment\nb: #fff', 'yaml')).toEqual([2]);
  });

  test.each<[ConfigFormat, string]>([
    ['properties', 'a=1\ndir=C:\\temp\\new'],
    ['properties', 'a=1\ndir=-d C\\:\\\\My Files\\temp'],
    ['properties', 'a=1\ndir=.\\target'],
    ['properties', 'a=1\nd=${home}\\temp files'],
    ['properties', 'a=1\nuser=CORP\\nina'],
    ['properties', 'a=1\ndir=C:\\\nb=2'],
    ['properties', 'a=1\nopts=-Xmx1g -Dlog=logs\\new.log'],
    ['properties', 'a=1\ndir=My Documents\\reports'],
    ['properties', 'a=1\ndir=My Documents\\notes'],
    ['properties', 'a=1\ndir=app\\.cache'],
    ['properties', 'a=1\ndir=data\\r2'],
    ['properties', 'a=1\ndir=logs\\\nb=2'],
    ['yaml', 'a: 1\ndir: "%APPDATA%\\npm"'],
    ['yaml', 'a: 1\nurl: "jdbc:h2:file:C:\\temp"'],
    ['json', '{\n"dir": ".\\temp"}'],
    ['env', 'a=1\ndir="..\\new"'],
    ['yaml', 'a: 1\ndir: "C:\\temp\\new"'],
    ['json', '{\n"dir": "C:\\temp\\new"}'],
    ['env', 'a=1\ndir="C:\\new"'],
  ])('a backslash that %s %j loses is reported', async (format, source) => {
    expect((await parseConfig(source, format)).warnings).toEqual([
      { line: 2, message: expect.stringContaining('backslash') },
    ]);
  });

  test('intended escapes, comments and no-break spaces are accepted', async () => {
    const text = '#---\na=C:\\\\temp\\\\new\n#----\nb=one line\\nand another\n #---\nc=A\\nB\n#---\n';
    expect(await warnedLines(text, 'properties')).toEqual([]);
    expect(await warnedLines('a=1\n#---\n# Database\n#---\nb\u00a0=2', 'properties')).toEqual([2, 5]);
    const yaml = 'a: 10\u00a0kg\nb: "x:\u00a0y"\nc: |\n  ```\n  \u00a0x\n  ```\nd: 80\u00a0\n# e:\u00a0f';
    expect(await warnedLines(yaml, 'yaml')).toEqual([7]);
    expect(await itemsOf('a: Prix:\u00a010\nb: \u3000x', 'yaml')).toEqual({ a: 'Prix:\u00a010', b: '\u3000x' });
    expect(await itemsOf('a="x\n```\n"', 'env')).toEqual({ a: 'x\n```\n' });
  });

  test('invalid arguments are refused', async () => {
    await expect(parseConfig('a=1', 'toml' as never)).rejects.toMatchObject({ argument: 'format' });
    await expect(parseConfig({} as never, 'env')).rejects.toMatchObject({ argument: 'source' });
    await expect(formatConfig(undefined as never, 'env')).rejects.toMatchObject({ argument: 'release' });
    await expect(formatConfig({ items: { 'a b': 1 } }, 'env')).rejects.toThrow('cannot represent the key "a b"');
  });
});

describe('limits', () => {
  const nested = (depth: number) => `{"a": ${'['.repeat(depth)}1${']'.repeat(depth)}}`;
  const tooLarge = (limit: number) => ({ code: 'ERR_TOO_LARGE', limit });

  test.each(['json', 'yaml'] as const)('%s nests 32 levels deep', async (format) => {
    const items = await itemsOf(nested(32), format);
    expect(await itemsOf(await formatConfig({ items }, format), format)).toEqual(JSON.parse(nested(32)));
    for (const depth of [33, 20_000]) await expect(itemsOf(nested(depth), format)).rejects.toMatchObject(tooLarge(32));
  });

  test('the size of a file is limited', async () => {
    await expect(itemsOf(Buffer.alloc(4 * 2 ** 20 + 1), 'env')).rejects.toMatchObject(tooLarge(4 * 2 ** 20));
  });

  test('YAML aliases are limited in number, expanded size and depth', async () => {
    const chain = (count: number, width: number) =>
      Array.from({ length: count }, (_, at) => `k${at + 1}: &k${at + 1} [${`*k${at},`.repeat(width)}]\n`).join('');
    await expect(itemsOf(`k0: &k0 x\n${chain(1, 10_001)}`, 'yaml')).rejects.toMatchObject(tooLarge(10_000));
    for (const leaf of ['x'.repeat(50), '[]'])
      await expect(itemsOf(`k0: &k0 ${leaf}\n${chain(9, 9)}`, 'yaml')).rejects.toMatchObject(tooLarge(512 * 1_024));
    await expect(itemsOf(`k0: &k0 x\n${chain(33, 1)}`, 'yaml')).rejects.toMatchObject(tooLarge(32));
  });
});

describe('export', () => {
  const pieces = [
    ...Array.from('\'"`\\#$=:! \t\n\r-{,é😀\0\x1b\x7f\x85\xa0\u2028\u202e\ufeff\ud800n'),
    '\\n',
    '007',
    ' #',
    '\n\n',
  ];
  const pairs = pieces.flatMap((first) => pieces.map((second) => first + second));
  const texts = ['', 'NO', '1e3', 'null', 'true', '5', '---', '{"a":"#b"}', "'a'\n'b'", 'a\n# @type json', ...pieces];
  const others = [0, 8080, -0.5, 1e21, 1e-7, 2 ** 53, true, null, [], {}, [[1, '2']], { '<<': { a: "it's" }, '': 1 }];
  const values = [...texts, ...pairs, ...pairs.map((pair) => `a${pair}b`), ...others];
  const items = Object.fromEntries(values.map((value, at) => [`k${at}`, value]));

  test.each(formats)('%s is imported as the same items and has no control characters', async (format) => {
    const text = await formatConfig({ items }, format);
    expect(await itemsOf(Buffer.from(text), format)).toEqual(items);
    expect(text).not.toMatch(/(?![\n\t])[\p{Cc}\u202e]/u);
    expect(await itemsOf(await formatConfig({ items: {} }, format), format)).toEqual({});
  });

  test.each(['json', 'yaml', 'properties'] as const)('%s represents any key', async (format) => {
    const keyed = Object.fromEntries([...texts.slice(1), '<<', 'k'.repeat(1_024)].map((key) => [key, key]));
    expect(await itemsOf(Buffer.from(await formatConfig({ items: keyed }, format)), format)).toEqual(keyed);
  });

  test.each(formats)('__proto__ is an ordinary key in %s', async (format) => {
    const json = '{"__proto__":{"__proto__":{"polluted":true}},"constructor":"x","toJSON":"y"}';
    const imported = await itemsOf(await formatConfig({ items: await itemsOf(json, 'json') }, format), format);
    expect(JSON.stringify(imported)).toBe(json);
    expect(Object.getPrototypeOf(imported)).toBe(Object.prototype);
  });

  test('other parsers read the same values', async () => {
    const common = { a: 'NO', b: '007', c: '{"color":"#fff"}', d: "it's", e: 'two\nlines', f: '12:30' };
    expect(dotenv.parse(await formatConfig({ items: common }, 'env'))).toEqual(common);
    expect(parseYaml(await formatConfig({ items: common }, 'yaml'), { version: '1.1' })).toEqual(common);
  });

  test.each(formats)('%s omits secrets', async (format) => {
    const text = await formatConfig({ items: { a: '1', password: 'hunter2' }, secrets: ['password'] }, format);
    expect(text).not.toContain('hunter2');
    expect(await itemsOf(text, format)).toEqual({ a: '1' });
  });
});
