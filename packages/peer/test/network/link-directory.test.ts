import { expect, test } from 'vitest';
import type { AddressBook, BookEntry } from '../../src/data-dir/address-book.js';
import { decodeControl, encodeControl, type ControlMessage } from '../../src/network/control-message.js';
import { LinkDirectory } from '../../src/network/link-directory.js';
import { linkIdOf } from '../../src/network/link-table.js';

const peers = { a: 'ws://a', b: 'ws://b', c: 'ws://c' };
const founders = Object.entries(peers).map(([name, url]) => ({ name, url, incarnation: name }));

function entry(id: number, name: string, more: Partial<BookEntry> = {}): BookEntry {
  const url = more.url ?? `ws://${name}`;
  return { id, name, url, incarnation: name, link: id <= 3 ? id : linkIdOf(name, url), voter: true, ...more };
}

function directoryOf(book: Partial<AddressBook>, listed: Record<string, string> = peers): LinkDirectory {
  const directory = new LinkDirectory('a', listed);
  directory.sparse = true;
  directory.enter({ memberId: 1, founders, book: { version: 21, members: [], retired: [], ...book } });
  return directory;
}

const dialed = ({ others }: LinkDirectory): string[] => others.map(({ address }) => address).sort();

test('a founder that has yet to join after a restore is dialed, but a removed founder is not', () => {
  expect(dialed(directoryOf({ members: [entry(1, 'a'), entry(9, 'd')], retired: ['b'] }))).toEqual([
    'ws://c',
    'ws://d',
  ]);
});

test('the static list overrides the address of a founder, but not of a later member with its name', () => {
  const members = [entry(1, 'a'), entry(2, 'b', { url: 'ws://recorded' }), entry(9, 'c', { url: 'ws://new' })];
  expect(dialed(directoryOf({ members }))).toEqual(['ws://b', 'ws://new']);
});

test('a founder keeps its link id when its static peer list changes to other names', () => {
  expect(directoryOf({ members: [entry(1, 'a')] }, { '0': 'ws://0', a: 'ws://a' }).self.id).toBe(1);
});

test('an older address book is ignored, and the link of a removed member is kept only briefly', () => {
  const directory = directoryOf({ members: [entry(1, 'a'), entry(9, 'd')], retired: ['b', 'c'] });
  const alone = { members: [entry(1, 'a')], retired: ['b', 'c'] };
  expect([directory.learn({ ...alone, version: 20 }), directory.learn({ ...alone, version: 31 })]).toEqual([
    false,
    true,
  ]);
  expect(directory.others).toMatchObject([{ name: 'd', quiet: true }]);
  for (let tick = 0; tick < 30; tick++) directory.tick();
  expect(directory.others).toEqual([]);
});

test("a member's reported new address is dialed, and the recorded one again if it keeps failing", () => {
  const directory = directoryOf({ members: [entry(1, 'a'), entry(9, 'd')], retired: ['b', 'c'] });
  directory.hint('d', 'another incarnation', 'ws://other');
  for (let report = 0; report < 2; report++) directory.hint('d', 'd', 'ws://moved');
  expect(dialed(directory)).toEqual(['ws://moved']);
  for (let tick = 0; tick < 30; tick++) directory.tick();
  directory.hint('d', 'd', 'ws://moved');
  expect(dialed(directory)).toEqual(['ws://d']);
});

test('the largest cluster fits into a control message, while every member is being replaced', () => {
  const long = { name: 'n'.repeat(128), url: `ws://${'u'.repeat(1019)}`, incarnation: 'i'.repeat(32) };
  const members = Array.from({ length: 128 }, (_, at) => entry(2 ** 40 + at, long.name, long));
  const message: ControlMessage = {
    ...long,
    type: 'iam',
    state: 'member',
    names: [long.name],
    members,
    founders: members.slice(0, 9),
    book: { version: 2 ** 41, members, retired: [] },
  };
  expect(decodeControl(encodeControl(message))).toEqual(message);
});
