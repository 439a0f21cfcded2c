import fs from 'node:fs';
import path from 'node:path';
import { Server } from '@hocuspocus/server';
import type { Peer, PeerOptions } from 'coterie';
import { Coterie } from '../hocuspocus.js';
import { serve } from './cluster.js';

export type Calls = Awaited<ReturnType<typeof start>>;

/** The database is the cluster's folder, with the text of each document in a file. */
async function start(kv: Peer, { dataDir }: PeerOptions) {
  const extension = new Coterie({ kv });
  let database: 'works' | 'fails' | 'hangs' = 'works';
  const attempts: string[] = [];
  const server = new Server({
    address: '127.0.0.1',
    port: 0,
    quiet: true,
    debounce: 50,
    extensions: [extension],
    async onStoreDocument({ documentName, document }) {
      attempts.push(documentName);
      if (database === 'fails') throw new Error('the test has stopped the database');
      if (database === 'hangs') await new Promise(() => {});
      fs.writeFileSync(path.join(dataDir, '..', documentName), document.getText().toJSON());
    },
  });
  await server.listen();
  const publish = extension.pub.publish.bind(extension.pub);
  return {
    url: () => `ws://127.0.0.1:${server.address.port}`,
    attempts: () => attempts,
    text: (name: string) => server.hocuspocus.documents.get(name)?.getText().toJSON(),
    setDatabase: (state: typeof database) => void (database = state),
    setLockTimeout: (ms: number) => void (extension.configuration.lockTimeout = ms),
    loseMessages: (lose: boolean) => void (extension.pub.publish = lose ? async () => 0 : publish),
  };
}

await serve(start);
