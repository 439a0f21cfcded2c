// Runs on the released build, which its folder holds, and tells on stdout what that reads of data that a later one
// wrote.
// `node read-data.mjs store|solo|restore DIRECTORY [NAME|BACKUP]`
import { openStore, restoreStore } from '@coterie/mvcc';
import { openPeer } from 'coterie';
import fs from 'node:fs';
import { describe } from './content.mjs';

const [kind, dir = '', name = ''] = process.argv.slice(2);
// The default jump depends on the time.
if (kind === 'restore') await restoreStore(fs.createReadStream(name), { dir, bumpRevisions: 1_000_000_000 });
const kv =
  kind === 'solo'
    ? await openPeer({ name, dataDir: dir, cluster: { id: 'released', solo: true } })
    : await openStore({ dir });
process.stdout.write(JSON.stringify(await describe(kv)));
await kv.close();
