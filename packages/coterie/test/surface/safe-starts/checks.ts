import { CoterieError } from '@coterie/errors';
import fs from 'node:fs';
import { fileURLToPath } from 'node:url';
import { WebSocket } from 'ws';
import { End, hello } from '../../../../transport-ws/test/ends.js';
import { showsSecret } from './mistakes.js';

export const clusterId = 'shop';

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../../../transport-ws/test/fixtures/${name}`, import.meta.url));

/** For the member `n1`. */
export const certificateFiles = { certFile: fixture('n1.crt'), keyFile: fixture('n1.key'), caFile: fixture('ca.crt') };
export const certificates = {
  cert: fs.readFileSync(certificateFiles.certFile, 'utf8'),
  key: fs.readFileSync(certificateFiles.keyFile, 'utf8'),
  ca: fs.readFileSync(certificateFiles.caFile, 'utf8'),
};

/** The words with which a message says what to do. */
const remedy = /\b(must|needs?|required|did you mean|options are|set|give|use|write|pass|see|remove)\b/;

/** What is wrong with a refusal. @param folder where the start would have written */
export function faultOfRefusal(error: unknown, folder: string): string | undefined {
  if (showsSecret(error)) return 'the error shows a secret';
  if (!(error instanceof CoterieError) || error.code !== 'ERR_INVALID_ARGUMENT') return `it throws ${String(error)}`;
  if (!remedy.test(error.message)) return `no remedy in: ${error.message}`;
  const written = fs.readdirSync(folder);
  return written.length > 0 ? `it was refused after writing ${JSON.stringify(written)}` : undefined;
}

/** Whether the member on this loopback port accepts a caller with neither a secret nor a certificate, by any scheme. */
export async function acceptsAnyone(port: number, path = '/'): Promise<boolean> {
  const answers = await Promise.all(['ws', 'wss'].map((scheme) => welcomes(`${scheme}://127.0.0.1:${port}${path}`)));
  return answers.includes(true);
}

/** The sender of a request need not be a listed member, so only authentication decides. */
function welcomes(url: string): Promise<boolean> {
  const socket = new WebSocket(url, { rejectUnauthorized: false });
  const request = hello({ id: 0, name: 'visitor' }, new End(0), {
    clusterId,
    lane: 'request',
    to: { id: 0, name: '' },
  });
  return new Promise<boolean>((resolve) => {
    socket.on('open', () => socket.send(request));
    socket.on('message', () => resolve(true));
    socket.on('error', () => resolve(false));
    socket.on('close', () => resolve(false));
  }).finally(() => socket.terminate());
}
