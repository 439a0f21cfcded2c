import { checkServerIdentity, type ConnectionOptions } from 'node:tls';
import { hostOf } from '../address.js';

/**
 * The certificate check for a client's connection to `url`.
 *
 * An address that the application gave gets the standard check. At an advertised address, a certificate for any given
 * `wss:` host also passes: members may share one certificate for their service's name, and advertise IP addresses.
 */
export function memberIdentityCheck(
  url: string,
  given: readonly string[],
): Pick<ConnectionOptions, 'checkServerIdentity'> {
  if (given.includes(url)) return {};
  const hosts = [url, ...given.filter((each) => /^wss:/i.test(each))].map((each) => hostOf(new URL(each)));
  return {
    checkServerIdentity: (expected, certificate) =>
      hosts.some((host) => checkServerIdentity(host, certificate) === undefined)
        ? undefined
        : checkServerIdentity(expected, certificate),
  };
}
