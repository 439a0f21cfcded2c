/** @typedef {import('./shared-parts.mjs').World} World */

/** As in `recordKinds`. */
const gapBegan = 8;
const gapEnded = 9;
const missed = 10;

/** @param {World['channels']} choice @returns {World} */
const channels = (choice) => ({
  channels: { voters: 3, learners: 0, clients: 1, roundTripMs: 2, paceMs: 300, rounds: 1, ...choice },
});

/** @param {NonNullable<NonNullable<World['channels']>['faults']>} faults */
const under = (...faults) => channels({ scenario: 'faults', rounds: 3, faults });

/** @type {readonly import('./mutants.mjs').Mutant[]} */
export const channelMutants = [
  {
    name: 'channel-window-is-fixed',
    place: ['kv/channels/flight-window', 'FlightWindow.freeBytes'],
    broken: () =>
      function () {
        return Math.max(0, 2 ** 20 - this.sentBytes + this.acknowledgedBytes);
      },
    why: 'on a thin link, writes and heartbeats wait behind a large message',
    seed: 1,
    world: channels({ scenario: 'thin link' }),
  },
  {
    name: 'pieces-count-as-heartbeats',
    place: ['peer/network/channels/channel-lane', 'ChannelLane.arriving'],
    broken: (arriving) =>
      function (link) {
        arriving.call(this, link);
        return true;
      },
    why: 'a former leader that keeps publishing prevents an election',
    seed: 1,
    world: channels({ scenario: 'former leader' }),
  },
  {
    name: 'learners-do-not-link',
    place: ['peer/network/link-table', 'wantedLinks'],
    broken: (wantedLinks) => (sources) => wantedLinks({ ...sources, toLearners: false }),
    why: 'learners receive nothing from each other',
    seed: 1,
    world: channels({ scenario: 'calm', learners: 2 }),
  },
  {
    name: 'feed-moves-with-the-leader',
    place: ['client/member-pool', 'MemberPool.awaiting'],
    broken: () => () => () => undefined,
    why: 'a client that moves to the leader closes the connection of its subscriptions',
    seed: 1,
    world: channels({ scenario: 'calm', rounds: 3 }),
  },
  {
    name: 'session-ignores-offsets',
    place: ['peer/network/channels/link-session', 'LinkSession.receive'],
    broken: (receive) =>
      function (piece) {
        // Bytes 9 to 16 have the epochs, and the offset follows. The header has 33 bytes.
        const head = Buffer.from(piece.buffer, piece.byteOffset, 33);
        const epochs = head.toString('hex', 9, 17);
        this.offsets ??= new Map();
        const offset = this.offsets.get(epochs) ?? 0;
        head.writeDoubleLE(offset, 17);
        this.offsets.set(epochs, offset + piece.length - head.length);
        receive.call(this, piece);
      },
    why: 'a lost or repeated piece goes unnoticed',
    seed: 1,
    world: under('duplication'),
  },
  {
    name: 'member-gap-never-ends',
    place: ['kv/channels/handle-route', 'HandleRoute.notify'],
    broken: (notify) =>
      function (kind, number) {
        if (kind !== gapEnded) notify.call(this, kind, number);
      },
    why: 'an application never reloads its state after a break between members',
    seed: 1,
    world: under('loss'),
  },
  {
    name: 'reconnect-reports-no-gap',
    place: ['kv/api/channels/subscribers', 'Subscribers.disconnected'],
    broken: () => () => undefined,
    why: 'a client silently misses what was published while it reconnected',
    seed: 12346,
    world: under('connection reset', 'kill'),
  },
  {
    name: 'late-confirmation-is-no-gap',
    place: ['kv/channels/hub', 'ChannelHub.confirmed'],
    broken: (confirmed) =>
      function (route, id) {
        confirmed.call(this, route, id, true);
      },
    also: { place: ['peer/network/channels/member-route', 'MemberRoute.skipped'], broken: () => () => undefined },
    why: 'a subscription that has started without a silent member misses its messages',
    seed: 40682080,
    world: channels({ scenario: 'faults', rounds: 5, faults: ['slow link', 'pause'] }),
  },
  {
    name: 'subscribe-does-not-wait',
    place: ['peer/network/channels/member-route', 'MemberRoute.hasConfirmed'],
    broken: () => () => true,
    why: 'a message that is published right after `subscribe` has resolved misses it',
    seed: 1,
    world: channels({ scenario: 'calm', roundTripMs: 20, paceMs: 100 }),
  },
  {
    name: 'overflow-reports-no-gap',
    place: ['kv/channels/record-queue', 'RecordQueue.push'],
    broken: (push) =>
      function (record) {
        if (record.kind !== gapBegan && record.kind !== gapEnded) push.call(this, record);
      },
    why: 'a slow subscriber loses messages silently',
    seed: 1,
    world: channels({ scenario: 'stopped client' }),
  },
  {
    name: 'interest-outlives-its-handle',
    place: ['kv/channels/feed', 'Feed.lost'],
    broken: () => () => undefined,
    why: "a dead client's subscriptions are still counted",
    seed: 1,
    world: channels({ scenario: 'calm', clients: 3 }),
  },
  {
    name: 'channels-start-unasked',
    place: ['peer/network/channels/channel-lane', 'ChannelLane.observe'],
    broken: (observe) =>
      function (link, messages) {
        this.start();
        observe.call(this, link, messages);
      },
    why: 'a cluster that uses no channels pays for their timers and pieces',
    seed: 1,
    world: channels({ scenario: 'unused' }),
  },
  {
    name: 'pieces-outweigh-appends',
    place: ['peer/network/channels/channel-lane', 'ChannelLane.observe'],
    broken: () => () => undefined,
    why: 'once a leader has published, its large append on a thin link causes an election',
    seed: 1,
    world: channels({ scenario: 'large append' }),
  },
  {
    name: 'new-feed-gets-old-messages',
    place: ['kv/channels/hub', 'ChannelHub.deliver'],
    broken: (deliver) =>
      function (message) {
        deliver.call(this, message);
      },
    why: 'a client that moves to a lagging member receives messages twice',
    seed: 1,
    world: channels({ scenario: 'moving client' }),
  },
  {
    name: 'first-session-hides-a-loss',
    place: ['peer/network/channels/member-route', 'MemberRoute.push'],
    broken: (push) =>
      function (record) {
        if (record.kind !== missed) push.call(this, record);
      },
    why: "a lagging member's subscribers silently miss the first messages of a new member",
    seed: 1,
    world: channels({ scenario: 'unknown member' }),
  },
];
