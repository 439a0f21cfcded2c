import { idle, withKvMethod } from './shared-parts.mjs';

const world = { ...idle, remotes: 1, simulatedMs: 5000, configEditors: 3 };

/** One bug for each check of the live configuration workload. @type {readonly import('./mutants.mjs').Mutant[]} */
export const configMutants = [
  {
    name: 'config-watch-replays',
    place: ['recipes/config/client/feed', 'runningFeed'],
    broken: (runningFeed) =>
      function (context) {
        const watch = (/** @type {unknown} */ ranges, /** @type {any} */ opts) =>
          context.kv.watch(ranges, { ...opts, fromRevision: Math.max(1, opts.fromRevision - 20) });
        return runningFeed(withKvMethod(context, 'watch', watch));
      },
    why: 'the watch starts before the revision of the first read, so a client goes back to older releases',
    seed: 2,
    world,
  },
  {
    name: 'config-deleted-item-kept',
    place: ['recipes/config/client/client', 'FeedClient.get'],
    broken: (get) =>
      function (key) {
        this.merged ??= {};
        return (this.merged[key] = get.call(this, key) ?? this.merged[key]);
      },
    why: 'a client merges a new release into the old one, so deleted items remain',
    seed: 1,
    world,
  },
  {
    name: 'config-buckets-reshuffled',
    place: ['recipes/config/gray/rules', 'select'],
    broken: (select) => (grays, target) =>
      select(
        grays.map((/** @type {any} */ gray) => ({ ...gray, id: gray.id + JSON.stringify(gray.rules) })),
        target,
      ),
    why: 'buckets depend on the rules, so widening a gray moves instances out of it',
    seed: 1,
    world,
  },
  {
    name: 'config-audit-chain-cut',
    place: ['recipes/config/storage/retention', 'applyRetention'],
    broken: (applyRetention) => (before) => {
      const { head, expired } = applyRetention(before);
      return { head: expired.length > 0 ? { ...head, auditHash: '' } : head, expired };
    },
    why: 'retention drops the hash of the last audit entry from the head',
    seed: 1,
    world,
  },
  {
    name: 'config-stale-draft-published',
    place: ['recipes/config/release', 'checkCurrent'],
    broken: () => () => Promise.resolve(),
    why: 'a draft is published over a release that its editor has not seen',
    seed: 12345,
    world,
  },
  {
    name: 'config-resend-misjudged',
    place: ['recipes/config/storage/commit', 'commit'],
    broken: (commit) => {
      let sends = 0;
      return (context, ...args) => {
        const txn = async (/** @type {unknown[]} */ ...request) => {
          if (++sends % 5 === 0) await context.kv.txn(...request);
          return context.kv.txn(...request);
        };
        return commit(withKvMethod(context, 'txn', txn), ...args);
      };
    },
    why: 'a resent transaction loses the compare against its own first copy, and the change is planned again',
    seed: 1,
    world,
  },
  {
    name: 'config-deaf-after-outage',
    place: ['recipes/config/client/feed', 'Feed.subscribe'],
    broken: (subscribe) =>
      function (fn) {
        let deaf = false;
        return subscribe.call(this, () => {
          deaf ||= this.state !== undefined && !this.connected;
          if (!deaf) fn();
        });
      },
    why: 'a client gets no more releases after its first outage',
    seed: 2,
    world: { ...world, simulatedMs: 40_000, remotes: 3, families: ['clients', 'network'] },
  },
];
