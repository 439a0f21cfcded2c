import type { Streams } from 'coterie';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';

/** The member at `wss://NAME` listens on the Unix socket `folder/NAME.sock`. */
export function unixStreams(folder: string, name: string): Streams {
  const file = (host: string): string => path.join(folder, `${host}.sock`);
  return {
    dial: (url) => Promise.resolve(net.connect(file(url.hostname))),
    async listen(accept) {
      fs.rmSync(file(name), { force: true }); // A killed process leaves its file behind.
      const server = net.createServer(accept).listen({ path: file(name), exclusive: true });
      await once(server, 'listening');
      return server;
    },
  };
}
