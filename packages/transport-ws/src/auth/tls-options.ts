import { invalid } from '@coterie/errors';

const files = ['certFile', 'keyFile', 'caFile'];

/** Node reads an empty one of these as not given, which turns a check off or trusts all public CAs. */
const protections = [...files, 'cert', 'key', 'ca', 'crl', 'pfx', 'requestCert', 'rejectUnauthorized'];

/** Those, and the other options of `tls.createSecureContext`, `tls.connect` and `https.createServer`. */
const known = [
  ...protections,
  ...`allowPartialTrustChain ALPNCallback ALPNProtocols checkServerIdentity ciphers clientCertEngine dhparam ecdhCurve
  enableTrace handshakeTimeout honorCipherOrder maxVersion minDHSize minVersion passphrase privateKeyEngine
  privateKeyIdentifier pskCallback pskIdentityHint requestOCSP secureContext secureOptions secureProtocol servername
  session sessionIdContext sessionTimeout sigalgs SNICallback ticketKeys

  allowHalfOpen autoSelectFamily autoSelectFamilyAttemptTimeout blockList family highWaterMark hints host keepAlive
  keepAliveInitialDelay localAddress localPort lookup noDelay path pauseOnConnect port socket timeout

  connectionsCheckingInterval headersTimeout IncomingMessage insecureHTTPParser joinDuplicateHeaders keepAliveTimeout
  keepAliveTimeoutBuffer maxHeaderSize rejectNonStandardBodyWrites requestTimeout requireHostHeader ServerResponse
  uniqueHeaders`.split(/\s+/),
];

/**
 * Checks a `tls` option without reading its files. Node ignores unknown names, so a misspelt `ca` would go unnoticed.
 *
 * @param argument the option's name, for the error
 * @throws CoterieError ERR_INVALID_ARGUMENT, which shows no value, because that may be a secret or a private key
 */
export function checkTlsOptions(argument: string, tls: unknown): void {
  if (tls === undefined || tls === 'secret') return;
  const example = "{ certFile: 'tls.crt', keyFile: 'tls.key', caFile: 'ca.crt' }";
  if (typeof tls !== 'object' || tls === null || Array.isArray(tls))
    throw invalid(argument, `must be an object such as ${example}, or the word 'secret'`);
  for (const [name, value] of Object.entries(tls)) {
    const option = `${argument}.${name}`;
    if (!known.includes(name)) {
      const meant = known.find((each) => each.toLowerCase() === name.toLowerCase());
      const others = `use ${files.join(', ')} or the options of node:tls`;
      throw invalid(option, `is not an option: ${meant === undefined ? others : `did you mean ${argument}.${meant}?`}`);
    }
    if (protections.includes(name) && (value === null || (typeof value === 'string' && value.trim() === '')))
      throw invalid(option, 'is empty: give it a value, or remove it');
    if (files.includes(name) && String(value).includes('-----BEGIN'))
      throw invalid(option, `must be a path: pass PEM text as ${argument}.${name.replace('File', '')}`);
  }
}
