import { gatewayError } from '../wire/status.js';

const accounts = "users and roles are set in the peer's clients option";
const hashes = 'members compare their state hashes automatically';

const authMethods = {
  AuthEnable: 'auth/enable',
  AuthDisable: 'auth/disable',
  UserAdd: 'auth/user/add',
  UserGet: 'auth/user/get',
  UserList: 'auth/user/list',
  UserDelete: 'auth/user/delete',
  UserChangePassword: 'auth/user/changepw',
  UserGrantRole: 'auth/user/grant',
  UserRevokeRole: 'auth/user/revoke',
  RoleAdd: 'auth/role/add',
  RoleGet: 'auth/role/get',
  RoleList: 'auth/role/list',
  RoleDelete: 'auth/role/delete',
  RoleGrantPermission: 'auth/role/grant',
  RoleRevokePermission: 'auth/role/revoke',
};

/**
 * Calls of etcd that the gateway does not serve: the service, the reason, and each method with its path below `/v3/`.
 */
const groups: readonly (readonly [service: string, reason: string, methods: Readonly<Record<string, string>>])[] = [
  ['etcdserverpb.KV', 'use Range with a limit', { RangeStream: '' }],
  ['etcdserverpb.Maintenance', hashes, { Hash: 'maintenance/hash', HashKV: 'maintenance/hashkv' }],
  ['etcdserverpb.Maintenance', "use the peer's featureLevelMax option", { Downgrade: 'maintenance/downgrade' }],
  ['etcdserverpb.Auth', accounts, authMethods],
];

/** Each call's gRPC name, its JSON path if it has one, and its error. */
export function unimplementedCalls() {
  return groups.flatMap(([service, reason, methods]) =>
    Object.entries(methods).map(([method, path]) => ({
      name: `${service}/${method}`,
      path,
      error: gatewayError('Unimplemented', `${method} is not implemented: ${reason}`),
    })),
  );
}
