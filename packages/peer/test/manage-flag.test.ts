import { describe, expect, it } from 'vitest';
import { Rights } from '../src/clients/rights.js';
import { checkClients, type ClientAccount } from '../src/options/client-accounts.js';

const secret = 'a secret that is long enough';

describe('the account flag manage', () => {
  it.each<[string, ClientAccount]>([
    ['the role admin on all keys', { roles: { '': 'admin' } }],
    ['an allow function that allows everything', { allow: () => true }],
    ['manage: false', { roles: { '': 'admin' }, manage: false }],
  ])('is not implied by %s', (_, account) => {
    expect(() => new Rights('ops', account).checkManage('remove a member')).toThrow(
      "the client 'ops' may not remove a member: its account needs manage: true",
    );
  });

  it('needs no roles, and grants no access to keys', () => {
    const account = { secret, manage: true };
    checkClients({ ops: account }, undefined, false);
    const rights = new Rights('ops', account);
    expect(() => rights.checkManage('remove a member')).not.toThrow();
    expect(() => rights.check([{ role: 'read', range: { start: 'a', end: 'b' } }])).toThrow('it has no role');
  });

  it('must be a boolean, so that the string "false" grants nothing', () => {
    expect(() => checkClients({ ops: { secret, roles: {}, manage: 'false' } }, undefined, false)).toThrow(
      'clients.ops.manage must be true or false',
    );
  });
});
