import { X509Certificate } from 'node:crypto';
import { unescape } from 'node:querystring';
import { invalidWrite } from '@coterie/errors';
import { parseUrl, utf8Text } from '@coterie/system';

/** What an HTTP check requests. */
export interface HttpTarget {
  readonly type: 'http';
  /** Never contains credentials, so no error of `node:http` can repeat them. */
  readonly url: string;
  readonly authorization: string | undefined;
  /** PEM certificates that replace the default CAs. */
  readonly ca: string[] | undefined;
}

/** The head of a response. */
export interface HttpResponse {
  readonly status: number;
  readonly location: string | undefined;
}

/**
 * Validates the options of an HTTP check. Errors do not quote the URL, which may contain a password.
 *
 * @param base the instance's URL, against which a path is resolved
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function httpTarget(check: { url: unknown; ca?: unknown }, argument: string, base: string): HttpTarget {
  const url = typeof check.url === 'string' ? parseUrl(check.url, base) : undefined;
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:')
    throw invalidWrite(`${argument}.url`, "must be an http or https URL, or a path if the instance's protocol is one");
  if (check.ca !== undefined && url.protocol !== 'https:')
    throw invalidWrite(`${argument}.ca`, "needs an https URL, or a path on an instance with protocol 'https'");
  // Unlike decodeURIComponent, unescape accepts a literal % in a password.
  const credentials = `${unescape(url.username)}:${unescape(url.password)}`;
  const authorization = credentials === ':' ? undefined : `Basic ${Buffer.from(credentials).toString('base64')}`;
  url.username = url.password = '';
  const ca = check.ca === undefined ? undefined : certificatesOf(check.ca, `${argument}.ca`);
  return { type: 'http', url: url.href, authorization, ca };
}

/** Node.js silently ignores a `ca` that it cannot parse, such as a file name; every probe would then fail. */
function certificatesOf(ca: unknown, argument: string): string[] {
  const files: readonly unknown[] = Array.isArray(ca) ? ca : [ca];
  const found = files.map((file) =>
    pemText(file, argument).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g),
  );
  if (found.length === 0 || found.includes(null))
    throw invalidWrite(argument, 'must contain PEM certificates: pass the contents of the file, not its path');
  try {
    return found.flatMap((blocks) =>
      blocks!.map((pem) => new X509Certificate(pem.replace(/\s*\n\s*/g, '\n')).toString()),
    );
  } catch {
    throw invalidWrite(argument, 'contains a damaged PEM certificate');
  }
}

function pemText(file: unknown, argument: string): string {
  if (typeof file !== 'string' && !(file instanceof Uint8Array)) return '';
  const text = utf8Text(Buffer.from(file));
  if (text === undefined) throw invalidWrite(argument, 'must contain PEM certificates: save the file as UTF-8');
  return text;
}

/**
 * Sends a GET request on a new connection and closes it after the response headers, so the size of the body does not
 * matter. `fetch` is not used: it follows redirects, rejects credentials and some ports, and may use a proxy.
 *
 * @throws the connection, TLS or protocol error
 */
export async function requestHead({ url, authorization, ca }: HttpTarget, signal: AbortSignal): Promise<HttpResponse> {
  const { Agent, get } = url.startsWith('https:') ? await import('node:https') : await import('node:http');
  const headers = { 'user-agent': 'coterie-health-check', accept: '*/*', ...(authorization && { authorization }) };
  return new Promise((resolve, reject) => {
    // The global agent may be configured with a proxy.
    const request = get(url, { agent: new Agent(), headers, signal, ...(ca && { ca }) }, (response) => {
      resolve({ status: response.statusCode!, location: response.headers.location });
      response.destroy();
    });
    request.on('error', reject);
    request.on('close', () => reject(new Error('the connection closed without an HTTP response')));
  });
}
