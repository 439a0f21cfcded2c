import fs from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '@coterie/test-support/temporary-paths';
import { windowsCommand } from '../src/windows-command.js';

// `npm run platforms` runs such lines through cmd.exe.
const folder = path.join(temporaryDirectory(), 'my tools');
fs.mkdirSync(folder);
for (const name of ['npm', 'npm.cmd', 'both.cmd', 'both.exe']) fs.writeFileSync(path.join(folder, name), '');
const env = { Path: `missing;"${folder}"`, ComSpec: 'shell.exe' };

test('a batch file runs through cmd.exe, with its line in a variable', () => {
  const args = ['run', '', 'a b', '" & calc', 'a%20b%20c', 'C:\\a b\\', 'a\\"b'];
  const line = String.raw`run "" "a b" """ & calc" "a%20b%20c" "C:\a b\\" "a\\""b"`;
  expect(windowsCommand('npm', args, env)).toEqual({
    file: 'shell.exe',
    args: ['/d', '/v:off', '/s', '/c', '"%COTERIE_COMMAND%"'],
    env: { ...env, COTERIE_COMMAND: `"${path.join(folder, 'npm.cmd')}" ${line}` },
    windowsVerbatimArguments: true,
  });
});

test.each(['both', 'unknown'])('%s is started directly', (file) => {
  expect(windowsCommand(file, ['a\nb'], env)).toEqual({ file, args: ['a\nb'], env });
});

test('arguments that cmd.exe could change are refused', () => {
  expect(() => windowsCommand('npm.cmd', ['a\nb'], env)).toThrow('line break');
  for (const text of ['%path%', '5% of %PATH:~0,1%', '%cmdcmdline:~-1%', '%COTERIE_COMMAND%', 'hi!Path!'])
    expect(() => windowsCommand('npm', [text], env)).toThrow('could replace');
  expect(() => windowsCommand('npm', ['a'.repeat(8192)], env)).toThrow('8191 characters');
});
