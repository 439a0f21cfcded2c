import { readFileSync, statSync } from 'node:fs';
import type { SecureContext, SecureContextOptions } from 'node:tls';
import { invalid } from '@coterie/errors';
import { utf8Text } from '@coterie/system';
import { checkCertificates, type CheckedCertificates } from './certificate-check.js';
import type { Logger } from '../logger.js';

/** Certificate files. They are reloaded periodically, so a renewal needs no restart. */
export interface CertificateFiles {
  /** Path of the PEM certificate, followed by its chain. */
  readonly certFile?: string | undefined;
  /** Path of the PEM private key. */
  readonly keyFile?: string | undefined;
  /** Path of the PEM CA certificates. No other authority is trusted. */
  readonly caFile?: string | undefined;
}

const fields = { certFile: 'cert', keyFile: 'key', caFile: 'ca' } as const;

/** The files' contents, kept as text to detect a change without parsing certificates. */
type Texts = { readonly [K in (typeof fields)[keyof typeof fields]]?: string };

/** A certificate needs renewal in its last two weeks, or in the last sixth of a validity under twelve weeks. */
const soonMs = 14 * 86_400_000;
const soonShare = 1 / 6;

/** The current certificate, key and CAs of one end. */
export class Credentials<Given extends SecureContextOptions = SecureContextOptions> {
  readonly #given: Given & CertificateFiles;
  readonly #logger: Logger;
  #files: Texts;
  /** The last rejected contents, so that they are not parsed again. */
  #refused: Texts | undefined;
  #checked: CheckedCertificates;
  #fault: string | undefined;

  /** @throws CoterieError ERR_INVALID_ARGUMENT if a file is unreadable, or the key does not match the certificate */
  constructor(given: Given & CertificateFiles, argument: string, logger: Logger) {
    this.#given = given;
    this.#logger = logger;
    try {
      this.#files = this.#read();
      this.#checked = checkCertificates(this.options);
    } catch (cause) {
      throw invalid(argument, `cannot be used: ${(cause as Error).message}`, cause);
    }
  }

  /** The options, merged with the files' contents. */
  get options(): Given {
    return { ...this.#given, ...this.#files };
  }

  /** Adds a cached context, because `tls.connect` would parse all certificates for each connection. */
  get dialOptions(): Given & { readonly secureContext: SecureContext } {
    return { ...this.options, secureContext: this.#checked.secureContext };
  }

  /**
   * Reloads the files. Unusable contents are ignored: a certificate may be written a moment before its key.
   * @returns whether the credentials changed
   */
  refresh(): boolean {
    try {
      const files = this.#read();
      if (this.#refused !== undefined && same(files, this.#refused)) return false;
      if (same(files, this.#files)) {
        this.#refused = this.#fault = undefined;
        return false;
      }
      this.#refused = files;
      this.#checked = checkCertificates({ ...this.#given, ...files });
      this.#files = files;
      this.#refused = this.#fault = undefined;
      this.#logger.info({ expires: this.#checked.certificate?.validTo }, 'the certificate was renewed');
      return true;
    } catch (error) {
      const fault = String(error);
      if (fault !== this.#fault)
        this.#logger.warn(
          { warning: 'REFUSED', error: fault },
          'the new certificate cannot be used; keeping the old one',
        );
      this.#fault = fault;
      return false;
    }
  }

  /** When the certificate expires, in ms since the epoch. Undefined without one. */
  get expiryMs(): number | undefined {
    const expiryMs = Date.parse(this.#checked.certificate?.validTo ?? '');
    return Number.isNaN(expiryMs) ? undefined : expiryMs;
  }

  /** Why the certificate needs renewal, or `undefined` if it does not. */
  whyRenew(wallMs: number): string | undefined {
    const { certificate } = this.#checked;
    if (certificate === undefined) return undefined;
    const [from, to] = [Date.parse(certificate.validFrom), Date.parse(certificate.validTo)];
    if (Number.isNaN(to - from)) return undefined;
    if (to - wallMs > Math.min(soonMs, soonShare * (to - from))) return undefined;
    return `its certificate ${wallMs > to ? 'has expired' : 'expires'} on ${new Date(to).toISOString()}`;
  }

  /** Why the other end is likely to reject this end's certificate. Undefined: no reason is known. */
  whyRejected(wallMs: number): string | undefined {
    const { certificate, ofOwnAuthority } = this.#checked;
    if (certificate === undefined) return undefined;
    const [from, to] = [new Date(certificate.validFrom), new Date(certificate.validTo)];
    if (wallMs > to.getTime()) return `it expired on ${to.toISOString()}`;
    if (wallMs < from.getTime()) return `it is not valid before ${from.toISOString()}`;
    if (ofOwnAuthority) return undefined;
    return `it was issued by ${JSON.stringify(certificate.issuer)}, which is not the configured CA`;
  }

  #read(): Texts {
    const files: { -readonly [K in keyof Texts]: Texts[K] } = {};
    for (const [name, field] of Object.entries(fields) as [keyof typeof fields, 'cert' | 'key' | 'ca'][]) {
      const path = this.#given[name];
      if (path !== undefined) files[field] = pemOf(path, field);
    }
    return files;
  }
}

function same(a: Texts, b: Texts): boolean {
  return Object.values(fields).every((field) => a[field] === b[field]);
}

/** Whether both name the same files, or none. */
export function ofSameFiles(a: CertificateFiles, b: CertificateFiles): boolean {
  return (Object.keys(fields) as (keyof typeof fields)[]).every((name) => a[name] === b[name]);
}

/** Rejects an empty file. Node would treat it as not given: no certificate, or all built-in CAs. */
function pemOf(path: string, field: 'cert' | 'key' | 'ca'): string {
  // Reading a pipe would block the event loop until its writer sends data.
  if (!statSync(path).isFile()) throw new Error(`${path} is not a file`);
  // Concatenated files have one byte order mark each.
  const text = utf8Text(readFileSync(path))?.replaceAll('\ufeff', '');
  if (text === undefined) throw new Error(`${path} is not PEM text: save it as UTF-8, or convert it if it is DER`);
  if (!(field === 'key' ? /-----BEGIN [A-Z ]*PRIVATE KEY-----/ : /-----BEGIN [A-Z ]*CERTIFICATE-----/).test(text))
    throw new Error(`${path} has no ${field === 'key' ? 'key' : 'certificate'} in it`);
  return text;
}
