import type { ServerResponse } from 'node:http';
import { Writable } from 'node:stream';
import { HttpError } from '../http/http-error.js';
import { securityHeaders } from '../http/responses.js';
import type { Call } from './call.js';

/** A download without progress for this long is ended. */
const defaultStallMs = 60_000;

/** Streams backups, one at a time, because each holds a view of the store. */
export class BackupDownload {
  readonly #stallMs: number;
  #running = false;

  constructor(stallMs: number = defaultStallMs) {
    this.#stallMs = stallMs;
  }

  /** @throws HttpError, CoterieError */
  async send(response: ServerResponse, { peer, user, recorder }: Call): Promise<void> {
    user.rights?.check([{ role: 'read', range: { start: '' } }]);
    if (this.#running) throw new HttpError(429, 'another backup is being downloaded from this member');
    const { state, revision } = peer.status();
    const headers = {
      ...securityHeaders,
      'content-type': 'application/octet-stream',
      // nginx asks with HTTP/1.0. Node would then end the body by closing, so a failed download would look complete.
      ...(response.req.httpVersion === '1.0' && { 'transfer-encoding': 'chunked' }),
      'content-disposition': `attachment; filename="${recorder.clusterId || 'coterie'}-${revision}.backup"`,
    };
    // The headers go out with the first bytes, so that an earlier failure is still reported as an error.
    const sink = new Writable({
      write(chunk: Uint8Array, _encoding, done) {
        if (!response.headersSent) response.writeHead(200, headers);
        response.write(chunk, done);
      },
    });
    const disconnected = new AbortController();
    response.once('close', () => disconnected.abort());
    response.setTimeout(this.#stallMs, () => response.destroy());
    this.#running = true;
    try {
      // Without a quorum, the local state is the best backup that exists.
      const consistency = state === 'ready' ? 'linearizable' : 'serializable';
      await peer.backup(sink, { consistency, signal: disconnected.signal });
      response.end();
    } finally {
      this.#running = false;
    }
  }
}
