import { PassThrough } from 'node:stream';
import type { Peer } from '../../src/index.js';
import { by, instance, type Subjects } from './subjects.js';

/** How a call ends. `cause` is the error of `peer.closed`. */
export type End = 'pending' | 'resolved' | 'cause' | `ERR_${string}`;

/** What is expected of a call, by how its peer stops and by when the call starts. */
export interface Rule {
  /** Whether it blocks on a healthy peer. Only such calls can start before the peer stops. */
  readonly blocks: boolean;
  readonly failed: { readonly before: End; readonly after: End };
  readonly closed: { readonly before: End; readonly after: End };
}

const always = (end: End) => ({ before: end, after: end });

export const rules = {
  request: { blocks: false, failed: always('cause'), closed: always('ERR_CLOSED') },
  /** A request that writes at once, so its error must tell whether it may have been applied. */
  write: { blocks: false, failed: always('cause'), closed: always('ERR_CLOSED') },
  wait: { blocks: true, failed: always('cause'), closed: always('ERR_CLOSED') },
  /** A pending one ends with its session. */
  acquire: { blocks: true, failed: { before: 'ERR_LOCK_LOST', after: 'cause' }, closed: always('ERR_CLOSED') },
  /** Only closing ends it without an error. */
  observer: { blocks: true, failed: always('cause'), closed: always('resolved') },
  listener: { blocks: true, failed: always('pending'), closed: always('resolved') },
  /** A listener that a closed store refuses to start. */
  worker: { blocks: true, failed: always('pending'), closed: { before: 'resolved', after: 'ERR_CLOSED' } },
  /** It ends on a failed peer as on a closed one. */
  subscription: {
    blocks: true,
    failed: { before: 'resolved', after: 'cause' },
    closed: { before: 'resolved', after: 'ERR_CLOSED' },
  },
  /** It has an answer without the cluster. */
  fallback: { blocks: false, failed: always('resolved'), closed: always('ERR_CLOSED') },
  release: { blocks: false, failed: always('cause'), closed: always('resolved') },
  /** It needs a lock or a claim, which closing releases. */
  fenced: { blocks: false, failed: always('cause'), closed: always('ERR_LOCK_LOST') },
  renewal: { blocks: false, failed: always('cause'), closed: always('ERR_LEASE_NOT_FOUND') },
  harmless: { blocks: false, failed: always('resolved'), closed: always('resolved') },
} as const satisfies Record<string, Rule>;

export type Row<S> = readonly [rule: keyof typeof rules, start: (subjects: S) => unknown];

type AsyncMethods<T> = {
  [M in keyof T & string]: T[M] extends (...args: never[]) => PromiseLike<unknown> | AsyncIterable<unknown> ? M : never;
}[keyof T & string];
/** Further objects of a type that is already covered. */
type Variant = `${'allowing' | 'local' | 'new' | 'empty' | 'other'}${string}` | 'draining';
type Covered = Exclude<keyof Subjects, Variant>;
type Method = { [S in Covered]: `${S}.${Exclude<AsyncMethods<Subjects[S]>, 'close'>}` }[Covered];
/** The type check fails if an asynchronous method has no row. */
type Table<Name extends string, S> = Record<Name, Row<S>> & Record<string, Row<S>>;

async function read(items: AsyncIterable<unknown>): Promise<void> {
  const iterator = items[Symbol.asyncIterator]();
  while ((await iterator.next()).done !== true);
}

const nothing = (): undefined => undefined;

export const calls: Table<Method, Subjects> = {
  'kv.get': ['request', ({ kv }) => kv.get('k')],
  'kv.getMany': ['request', ({ kv }) => kv.getMany(['k'])],
  'kv.range': ['request', ({ kv }) => kv.range({ prefix: 'k' })],
  'kv.iterate': ['request', ({ kv }) => read(kv.iterate({ prefix: 'k' }))],
  'kv.history': ['request', ({ kv }) => read(kv.history('k'))],
  'kv.put': ['write', ({ kv }) => kv.put('k', 'v')],
  'kv.add': ['write', ({ kv }) => kv.add('n', 1)],
  'kv.delete': ['write', ({ kv }) => kv.delete('k')],
  'kv.update': ['request', ({ kv }) => kv.update('k', () => 'v')],
  'kv.txn': ['write', ({ kv }) => kv.txn({ success: [kv.op.put('k', 'v')] })],
  'kv.compact': ['request', ({ kv }) => kv.compact(1)],
  'kv.expire': ['request', ({ kv }) => kv.expire('k', { ttlMs: 1_000 })],
  'kv.ttl': ['request', ({ kv }) => kv.ttl('k')],
  'kv.lease': ['request', ({ kv }) => kv.lease({ ttlMs: 1_000 })],
  'kv.attachLease': ['request', ({ kv, lease }) => kv.attachLease(lease.id)],
  'kv.leases': ['request', ({ kv }) => kv.leases()],
  'kv.watch': ['observer', ({ kv }) => read(kv.watch('quiet'))],
  'kv.publish': ['request', ({ kv }) => kv.publish('news', 'v')],
  'kv.subscribe': ['request', ({ kv }) => kv.subscribe('news', nothing)],
  'kv.subscribers': ['request', ({ kv }) => kv.subscribers('news')],
  'lease.renew': ['renewal', ({ lease }) => lease.renew()],
  'lease.keys': ['request', ({ lease }) => lease.keys()],
  'lease.revoke': ['release', ({ otherLease }) => otherLease.revoke()],

  'barrier.hold': ['request', ({ barrier }) => barrier.hold({ ephemeral: true })],
  'barrier.release': ['request', ({ barrier }) => barrier.release()],
  'barrier.wait': ['wait', ({ barrier }) => barrier.wait()],
  'barrier.wait with limits': ['wait', ({ barrier }) => barrier.wait({ timeoutMs: 600_000 })],
  'latch.init': ['request', ({ latch }) => latch.init(1)],
  'latch.countDown': ['request', ({ latch }) => latch.countDown('a')],
  'latch.delete': ['request', ({ latch }) => latch.delete()],
  'latch.wait': ['wait', ({ latch }) => latch.wait()],
  'doubleBarrier.enter': ['wait', ({ doubleBarrier }) => doubleBarrier.enter()],
  'round.leave': ['wait', ({ round }) => round.leave()],

  'mutex.acquire': ['acquire', ({ mutex }) => mutex.acquire()],
  'mutex.run': ['acquire', ({ mutex }) => mutex.run(nothing)],
  'mutex.tryAcquire': ['request', ({ mutex }) => mutex.tryAcquire()],
  'mutex.observe': ['observer', ({ mutex }) => read(mutex.observe())],
  'rw.read': ['acquire', ({ rw }) => rw.read()],
  'rw.write': ['acquire', ({ rw }) => rw.write()],
  'semaphore.acquire': ['acquire', ({ semaphore }) => semaphore.acquire()],
  'semaphore.run': ['acquire', ({ semaphore }) => semaphore.run(nothing)],
  'semaphore.tryAcquire': ['request', ({ semaphore }) => semaphore.tryAcquire()],
  'semaphore.setLimit': ['request', ({ semaphore }) => semaphore.setLimit(1)],
  'semaphore.observe': ['observer', ({ semaphore }) => read(semaphore.observe())],
  'locks.all': ['acquire', ({ locks }) => locks.all(['door', 'window'])],
  'locks.release': ['request', ({ locks }) => locks.release({ name: 'none', token: 1 })],
  'writeLock.downgrade': ['fenced', ({ writeLock }) => writeLock.downgrade()],
  'writeLock.release': ['release', ({ writeLock }) => writeLock.release()],
  'lock.release': ['release', ({ lock }) => lock.release()],
  'election.campaign': ['acquire', ({ election }) => election.campaign()],
  'election.observe': ['observer', ({ election }) => read(election.observe())],
  'election.runWhileLeader': ['observer', ({ election }) => election.runWhileLeader(nothing)],
  'lead.proclaim': ['fenced', ({ lead }) => lead.proclaim(1)],
  'lead.transferTo': ['fenced', ({ lead }) => lead.transferTo('other')],
  'lead.resign': ['release', ({ lead }) => lead.resign()],
  'singleton.call': ['wait', ({ singleton }) => singleton.call('ask')],
  'singleton.observe': ['observer', ({ singleton }) => read(singleton.observe())],

  'limiter.wait': ['wait', ({ limiter }) => limiter.wait('used')],
  'limiter.take': ['request', ({ limiter }) => limiter.take('new')],
  'limiter.wait that allows': ['fallback', ({ allowingLimiter }) => allowingLimiter.wait('new')],
  'limiter.wait with a local share': ['fallback', ({ localLimiter }) => localLimiter.wait('new')],
  'cache.ready': ['request', ({ newCache }) => newCache.ready()],
  'cache.get': ['fallback', ({ cache }) => cache.get('new')],
  'cache.set': ['request', ({ cache }) => cache.set('k', 1)],
  'cache.invalidate': ['request', ({ cache }) => cache.invalidate('k')],
  'cache.clear': ['request', ({ cache }) => cache.clear()],
  'counter.add': ['write', ({ counter }) => counter.add(1)],
  'counter.get': ['request', ({ counter }) => counter.get()],
  'sequence.next': ['request', ({ sequence }) => sequence.next()],
  'ids.ready': ['request', ({ ids }) => ids.ready()],
  'ids.take': ['request', ({ ids }) => ids.take()],
  'cron.schedule': ['request', ({ cron }) => cron.schedule('other', '0 0 29 2 *', nothing)],
  'cron.remove': ['request', ({ cron }) => cron.remove('none')],
  'cronJob.history': ['request', ({ cronJob }) => cronJob.history()],
  'cronJob.runs': ['observer', ({ cronJob }) => read(cronJob.runs())],
  'coordinator.shouldRun': ['request', ({ coordinator }) => coordinator.shouldRun('k', 1_000)],

  'queue.result': ['wait', ({ queue }) => queue.result('may')],
  'queue.process': ['worker', ({ emptyQueue }) => emptyQueue.process(nothing).closed],
  'queue.add': ['write', ({ queue }) => queue.add(1)],
  'queue.addBulk': ['request', ({ queue }) => queue.addBulk([{ data: 1 }])],
  'queue.cancel': ['request', ({ queue }) => queue.cancel('none')],
  'queue.counts': ['request', ({ queue }) => queue.counts()],
  'queue.drain': ['request', ({ queue }) => queue.drain()],
  'queue.failed': ['request', ({ queue }) => queue.failed()],
  'queue.get': ['request', ({ queue }) => queue.get('may')],
  'queue.isPaused': ['request', ({ queue }) => queue.isPaused()],
  'queue.list': ['request', ({ queue }) => queue.list('waiting')],
  'queue.pause': ['request', ({ queue }) => queue.pause()],
  'queue.resume': ['request', ({ queue }) => queue.resume()],
  'queue.remove': ['request', ({ queue }) => queue.remove('none')],
  'queue.retry': ['request', ({ queue }) => queue.retry('none')],
  'job.progress': ['harmless', ({ job }) => job.progress(1)],
  'job.complete': ['fenced', ({ job }) => job.complete({})],
  'topic.publish': ['write', ({ topic }) => topic.publish(1)],
  'topic.deleteGroup': ['request', ({ topic }) => topic.deleteGroup('none')],
  'topic.subscribe': ['subscription', ({ topic }) => read(topic.subscribe())],
  'topic.subscribe in a group': ['subscription', ({ topic }) => read(topic.subscribe({ group: 'mail' }))],
  'message.ack': ['request', ({ message }) => message.ack()],
  'message.nack': ['request', ({ otherMessage }) => otherMessage.nack()],

  'registry.register': ['write', ({ registry }) => registry.register(instance)],
  'registration.setStatus': ['write', ({ registration }) => registration.setStatus('maintenance')],
  'registration.drain': ['wait', ({ draining }) => draining.drain()],
  'service.ready': ['request', ({ registry }) => registry.service('new').ready()],
  'service.call': ['fallback', ({ service }) => service.call(nothing)],
  'service.call without a list': ['request', ({ registry }) => registry.service('unknown').call(nothing)],
  'service.watch': ['listener', ({ service }) => read(service.watch())],
  'service.watch without a list': ['listener', ({ registry }) => read(registry.service('unseen').watch())],

  'config.namespaces': ['request', ({ config }) => config.namespaces()],
  'config.audit': ['request', ({ config }) => read(config.audit({ namespace: 'app' }))],
  'namespace.audit': ['request', ({ namespace }) => read(namespace.audit())],
  'namespace.client': ['request', ({ namespace }) => namespace.client()],
  'namespace.client with a file': ['fallback', ({ namespace, fallback }) => namespace.client(fallback)],
  'namespace.current': ['request', ({ namespace }) => namespace.current()],
  'namespace.diff': ['request', ({ namespace }) => namespace.diff(1, 2)],
  'namespace.draft': ['request', ({ namespace }) => namespace.draft()],
  'namespace.follow': ['request', ({ namespace }) => namespace.follow()],
  'namespace.history': ['request', ({ namespace }) => read(namespace.history())],
  'namespace.instances': ['request', ({ namespace }) => namespace.instances()],
  'namespace.release': ['request', ({ namespace }) => namespace.release(1)],
  'namespace.resolve': ['request', ({ namespace }) => namespace.resolve()],
  'namespace.rollback': ['request', ({ namespace }) => namespace.rollback({ ...by, to: 1 })],
  'namespace.rotate': ['request', ({ namespace }) => namespace.rotate(by)],
  'namespace.verifyAudit': ['request', ({ namespace }) => namespace.verifyAudit()],
  'draft.save': ['request', ({ draft }) => draft.save({ ...by, name: 'later' })],
  'draft.publish': ['request', ({ draft }) => draft.publish(by)],
  'drafts.list': ['request', ({ drafts }) => drafts.list()],
  'drafts.open': ['request', ({ drafts }) => drafts.open('later')],
  'drafts.discard': ['request', ({ drafts }) => drafts.discard('later', by)],
  'grays.start': [
    'request',
    ({ grays, draft }) => grays.start({ ...by, name: 'next', draft, rules: [{ percent: 0 }] }),
  ],
  'grays.list': ['request', ({ grays }) => grays.list()],
  'grays.open': ['request', ({ grays }) => grays.open('trial')],
  'gray.info': ['request', ({ gray }) => gray.info()],
  'gray.setPercent': ['request', ({ gray }) => gray.setPercent(5)],
  'gray.promote': ['request', ({ gray }) => gray.promote()],
  'gray.abandon': ['request', ({ gray }) => gray.abandon()],
  'gray.autoRollback': ['worker', ({ gray }) => gray.autoRollback({ metric: () => 0, above: 1 }).done],
  'configClient.changes': ['listener', ({ configClient }) => read(configClient.changes())],
};

/**
 * The outcome of a pending call that has an effect, whether its peer fails or closes. Other waits have none: they only
 * read, or, like `leave` and `drain`, they wait after their write and can be repeated.
 */
export const pendingOutcomes: Readonly<Record<string, 'not-applied' | 'unknown'>> = {
  'doubleBarrier.enter': 'not-applied',
  'limiter.wait': 'not-applied',
  'service.call without a list': 'not-applied',
  'singleton.call': 'unknown',
};

type PeerMethod =
  | Exclude<AsyncMethods<Peer>, AsyncMethods<Subjects['kv']> | 'close' | 'leave'>
  | `quotas.${AsyncMethods<Peer['quotas']>}`;

export const peerCalls: Table<PeerMethod, Peer> = {
  ready: ['request', (peer) => peer.ready()],
  statusChanges: ['listener', (peer) => read(peer.statusChanges())],
  transferLeadership: ['request', (peer) => peer.transferLeadership()],
  backup: ['request', (peer) => peer.backup(new PassThrough().resume())],
  metrics: ['harmless', (peer) => peer.metrics()],
  diagnostics: ['request', (peer) => peer.diagnostics()],
  'members.list': ['request', (peer) => peer.members.list()],
  'members.remove': ['request', (peer) => peer.members.remove('none')],
  'quotas.list': ['request', (peer) => peer.quotas.list()],
  'quotas.set': ['request', (peer) => peer.quotas.set({ bytes: 2 ** 30 })],
  'quotas.remove': ['request', (peer) => peer.quotas.remove({})],
};
