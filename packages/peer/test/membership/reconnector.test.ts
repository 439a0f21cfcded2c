import { expect, test } from 'vitest';
import { Reconnector, type ReconnectorHost } from '../../src/membership/reconnector.js';
import { decodeControl, encodeControl, type ControlMessage } from '../../src/network/control-message.js';
import { LinkDirectory } from '../../src/network/link-directory.js';
import { linkIdOf } from '../../src/network/link-table.js';

const members = ['a', 'b', 'c'].map((name, at) => {
  const url = `ws://${name}`;
  return { id: at + 10, name, url, incarnation: name, link: linkIdOf(name, url), voter: name !== 'c' };
});

function memberOf(name: string, fault: 'unreachable' | undefined) {
  const { id: memberId, link } = members.find((member) => member.name === name)!;
  const directory = new LinkDirectory(name, {});
  directory.enter({ memberId, link, founders: [], book: { version: 21, members, retired: [] } });
  const reconnector = new Reconnector({
    directory,
    identity: () => ({ memberId, uid: 7 }),
    transport: { checkAddress: () => undefined },
    problems: { dialFaultOf: () => fault },
  } as unknown as ReconnectorHost);
  return { directory, reconnector };
}

test.each([
  ['unreachable', 'ws://b-moved'],
  [undefined, 'ws://b'],
] as const)(
  "a voter dials another voter's new address, as reported by a learner, only if the old one fails (dial fault: %s)",
  (fault, dialed) => {
    const learner = memberOf('c', 'unreachable').directory;
    learner.hint('b', 'b', 'ws://b-moved');
    const sender = { name: 'c', incarnation: 'c', state: 'member', uid: 7, names: ['c'], url: 'ws://c' } as const;
    const description: ControlMessage = { ...sender, type: 'iam', moved: learner.movedVoters(() => true) };
    const { directory, reconnector } = memberOf('a', fault);
    reconnector.observe(decodeControl(encodeControl(description))!);
    expect(directory.linkNamed('b')?.address).toBe(dialed);
  },
);
