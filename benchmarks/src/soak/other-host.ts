// The second process of the workload `hosts`. It answers each order when it is done.
import { on } from 'node:events';
import { openSharedPeer, type SharedPeer, type SharedPeerOptions } from 'coterie';

process.once('disconnect', () => process.exit());
let shared: SharedPeer | undefined;
for await (const [order] of on(process, 'message') as AsyncIterable<[SharedPeerOptions | 'write' | 'close']>) {
  if (order === 'write') await shared!.put('other', '');
  else if (order === 'close') await shared!.close();
  else shared = await openSharedPeer(order);
  process.send!('done');
}
