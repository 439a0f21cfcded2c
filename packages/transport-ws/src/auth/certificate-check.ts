import { createPrivateKey, X509Certificate, type KeyObject } from 'node:crypto';
import { PassThrough } from 'node:stream';
import {
  createSecureContext,
  TLSSocket,
  type PeerCertificate,
  type SecureContext,
  type SecureContextOptions,
} from 'node:tls';
import type { Socket } from 'node:net';

/** TLS options that passed the checks. */
export interface CheckedCertificates {
  readonly secureContext: SecureContext;
  /** The certificate that this end presents, if any. */
  readonly certificate: X509Certificate | undefined;
  /** False if this end's own `ca` is known not to have issued that certificate. */
  readonly ofOwnAuthority: boolean;
}

const pemBlock = /-----BEGIN [A-Z ]*CERTIFICATE-----[^-]+-----END [A-Z ]*CERTIFICATE-----/g;

/**
 * Blocks for about 100 ms with a system-wide CA bundle.
 * @throws where something cannot be parsed, or a key does not belong to its certificate
 */
export function checkCertificates(options: SecureContextOptions): CheckedCertificates {
  const secureContext = createSecureContext(options);
  const authorities = listOf(options.ca).flatMap(authoritiesIn);
  const chains = listOf(options.cert);
  checkKeys(chains, options);
  const [first] = chains;
  if (first === undefined) {
    // The chain inside a PKCS #12 archive is not accessible, so its root is unknown.
    const certificate = options.pfx === undefined ? undefined : certificateOf(secureContext);
    return { secureContext, certificate, ofOwnAuthority: true };
  }
  const chain = (first.toString().match(pemBlock) ?? []).map((pem) => new X509Certificate(pem));
  const issued = (link: X509Certificate): boolean =>
    authorities.some((ca) => link.raw.equals(ca.raw) || (link.checkIssued(ca) && link.verify(ca.publicKey)));
  const ofOwnAuthority = authorities.length === 0 || chain.some(issued);
  return { secureContext, certificate: new X509Certificate(first), ofOwnAuthority };
}

function listOf<T>(given: T | T[] | undefined): T[] {
  if (given === undefined) return [];
  return Array.isArray(given) ? given : [given];
}

/** OpenSSL has one slot per key type and compares only within a slot: an RSA key passes beside an EC certificate. */
function checkKeys(chains: readonly (string | Buffer)[], { key, passphrase }: SecureContextOptions): void {
  const keys = listOf(key).map((each): KeyObject => {
    const given = typeof each === 'object' && 'pem' in each ? each : { pem: each, passphrase };
    return createPrivateKey({ key: given.pem, passphrase: given.passphrase ?? passphrase });
  });
  if (keys.length === 0 || chains.length === 0) return;
  const certificates = chains.map((chain) => new X509Certificate(chain));
  if (certificates.some((certificate) => keys.some((each) => certificate.checkPrivateKey(each)))) return;
  const types = `the key is ${keys[0]?.asymmetricKeyType}, the certificate is ${certificates[0]?.publicKey.asymmetricKeyType}`;
  throw new Error(`the private key does not match the certificate (${types})`);
}

/** Only a socket reveals what a PKCS #12 archive contains; this one is never connected. */
function certificateOf(secureContext: SecureContext): X509Certificate | undefined {
  const socket = new TLSSocket(new PassThrough(), { secureContext });
  const { raw } = (socket.getCertificate() ?? {}) as { readonly raw?: Buffer };
  socket.destroy();
  return raw === undefined ? undefined : new X509Certificate(raw);
}

/** Node ignores CA certificates that it cannot parse, and falls back to its built-in list for an empty text. */
function authoritiesIn(pem: string | Buffer): X509Certificate[] {
  const text = pem.toString();
  const whole = text.match(pemBlock) ?? [];
  if (whole.length === 0 || whole.length !== text.match(/-----BEGIN [A-Z ]*CERTIFICATE-----/g)?.length)
    throw new Error('the CA certificates are incomplete');
  return whole.map((certificate) => new X509Certificate(certificate));
}

/** The other end's certificate, if it has presented one that is trusted here. */
export function trustedCertificateOf(socket: Socket): PeerCertificate | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
  // Node reports a resumed TLS 1.3 session as authorized even if it never had a certificate.
  const certificate = socket.getPeerCertificate();
  return certificate?.raw === undefined ? undefined : certificate;
}
