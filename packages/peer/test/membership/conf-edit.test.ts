import { expect, test } from 'vitest';
import { encodeEdit } from '../../src/membership/conf-edit.js';
import { decodeMember } from '../../src/network/member-record.js';

test.each([{ wanted: 'demoted', leaving: true }, { wanted: 'demoted' }, { returning: true }] as const)(
  'the next membership change clears the flags %o of a learner that a forced recovery made the voter',
  (marks) => {
    const well = { voter: true, leader: true, healthy: true, caughtUp: true, silentMs: 0 };
    const members = [{ id: 1, name: 'a', url: 'm://a', incarnation: 'a1', rev: 30, ...well, ...marks }];
    const status = { id: 1, lastIndex: 50 } as never;
    const joiner = { id: 0, name: 'd', url: 'm://d', incarnation: 'd1', voter: false };
    for (const write of [members, [joiner]]) {
      const { records } = encodeEdit({ write }, { status, members, founders: [], version: 61, movedTo: 'm://new' });
      const { name, wanted, leaving, returning } = decodeMember({ id: 1, data: records.at(-1)! });
      expect({ name, wanted, leaving, returning }).toEqual({ name: 'a' });
    }
  },
);
