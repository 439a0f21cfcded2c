import { expect, it } from 'vitest';
import type { MemberLink } from '../src/index.js';
import { remoteBackup } from '../src/remote-backup.js';
import { fault, Pages } from './scripted-member.js';

const piece = [Uint8Array.of(1)];
const healthy = () => new Pages(piece, undefined);

/** @param members each member's backup, or undefined if it is down */
async function backUp(members: (Pages<Uint8Array> | undefined)[], signal = new AbortController().signal) {
  const [open, received] = [new Set<string>(), [] as unknown[]];
  const dial = async (url: string) => {
    const stream = members[Number(url)];
    if (stream === undefined) throw new Error('port closed');
    open.add(url);
    const close = () => open.delete(url) && stream.close();
    return { member: url, engine: { backup: () => stream }, close } as unknown as MemberLink;
  };
  try {
    for await (const bytes of remoteBackup({ dial }, Object.keys(members), { consistency: 'linearizable', signal }))
      received.push(...bytes);
  } catch (error) {
    received.push((error as { code: string }).code);
  }
  expect(open.size).toBe(0);
  return received;
}

it.each<[string, Parameters<typeof backUp>[0], unknown[]]>([
  ['skips members that cannot serve it', [undefined, new Pages(fault('ERR_NO_LEADER')), healthy()], [1]],
  ['reports the first error if all fail', [new Pages(fault('ERR_STORAGE')), undefined], ['ERR_STORAGE']],
  ['asks no other member if it is forbidden', [new Pages(fault('ERR_PERMISSION')), healthy()], ['ERR_PERMISSION']],
  ['does not continue on another member', [new Pages(piece, fault('ERR_CLOSED')), healthy()], [1, 'ERR_CLOSED']],
])('a backup %s', async (_, members, expected) => {
  expect(await backUp(members)).toEqual(expected);
});

it('an aborted backup does not look complete', async () => {
  expect(await backUp([new Pages(piece)], AbortSignal.timeout(1))).toEqual([1, 'ERR_ABORTED']);
});

it('the error of a backup distinguishes a failed dial from a lost connection', async () => {
  const options = { consistency: 'linearizable', signal: new AbortController().signal } as const;
  const start = (dial: () => Promise<MemberLink>) => remoteBackup({ dial }, ['ws://a'], options).next();
  await expect(start(() => Promise.reject(new Error('port closed')))).rejects.toMatchObject({
    code: 'ERR_CLOSED',
    retryable: true,
    message: expect.stringMatching(/cannot connect to .*ws:\/\/a.*port closed/),
  });
  const link = { member: 'a', engine: { backup: () => new Pages(fault('ERR_CLOSED')) }, close: () => undefined };
  await expect(start(async () => link as unknown as MemberLink)).rejects.toThrow("'a' was lost during the backup");
});
