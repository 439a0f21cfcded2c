import { invalid } from '@coterie/errors';
import type { ConnectionOptions, TlsOptions } from 'node:tls';
import { normalizeSecret } from './secret-text.js';

/** Without a certificate, an impostor can collect a proof and test guesses against it offline. */
const secretCharactersMin = 32;

/**
 * The pre-shared key is public and authenticates nothing. It only lets OpenSSL finish a TLS 1.3 handshake without a
 * certificate, and that handshake always includes an ephemeral key exchange (`psk_dhe_ke`, RFC 8446 §4.2.9). The proofs
 * of the secret, which are bound to the session, then authenticate both ends. A key derived from the secret would give
 * eavesdroppers something to guess against, and would have to be chosen before the caller has sent its name.
 */
const identity = 'coterie-secret-1';
const psk = Buffer.alloc(32);

// The process's default maximum may be lower, as with `--tls-max-v1.2`.
const versions = { minVersion: 'TLSv1.3', maxVersion: 'TLSv1.3' } as const;
// Node's pre-shared keys work only with SHA-256 suites. The empty `ca` avoids parsing the built-in CAs.
const common = { ...versions, ciphers: 'TLS_AES_128_GCM_SHA256', ca: [] } satisfies TlsOptions;

/** The listener's options for `tls: 'secret'`. It has no certificate, so a caller that expects one fails. */
export const secretListening: TlsOptions = {
  ...common,
  pskCallback: (_socket, offered) => (offered === identity ? psk : null),
};

/**
 * The dialler's options for `tls: 'secret'`. A listener may present a certificate instead of using the key, as an
 * application's server does. That certificate is ignored: the listener must prove the secret either way.
 */
export const secretDialling: ConnectionOptions = {
  ...common,
  pskCallback: () => ({ psk, identity }),
  rejectUnauthorized: false,
  checkServerIdentity: () => undefined,
};

/**
 * Checks that the runtime and the secrets are fit for `tls: 'secret'`.
 *
 * @param option the name of the TLS option, for the error
 * @param argument the name of the option with the secrets, for the error
 * @throws CoterieError ERR_INVALID_ARGUMENT, which never contains a secret
 */
export function checkSecretTls(option: string, argument: string, given: string | readonly string[] | undefined): void {
  // Both ignore `pskCallback`, and Deno cannot bind a proof to a TLS session.
  const runtime = ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions);
  if (runtime !== undefined)
    throw invalid(
      option,
      `'secret' needs Node.js, because ${runtime} has no TLS with pre-shared keys: use certificates`,
    );
  const secrets = [given ?? []].flat();
  if (secrets.length > 0 && secrets.every((secret) => normalizeSecret(secret).length >= secretCharactersMin)) return;
  const needed = `must have ${secretCharactersMin} characters or more with ${option} 'secret'`;
  const advice = 'use the one that the members have, or for a new cluster or account one from `coterie secret`';
  throw invalid(argument, `${secrets.length === 0 ? 'is required, and ' : ''}${needed}: ${advice}`);
}
