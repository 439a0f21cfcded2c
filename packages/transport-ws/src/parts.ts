/**
 * What Coterie's other packages need from this one. It is internal, and can change in any release.
 *
 * @packageDocumentation
 */
export { isLoopback, parsePeerAddress } from './address.js';
export { lastingFault, MemberDialler, type MemberDiallerOptions } from './clients/member-dialler.js';
export { trustedCertificateOf } from './auth/certificate-check.js';
export { Credentials } from './auth/credentials.js';
export { checkStreams, completeLimits } from './options.js';
export { checkSecretText, normalizeSecret } from './auth/secret-text.js';
export { checkSecretTls } from './auth/secret-tls.js';
export { checkTlsOptions } from './auth/tls-options.js';
