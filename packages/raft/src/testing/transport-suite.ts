import { invalid } from '@coterie/errors';
import type { Duplex } from 'node:stream';
import type { Transport, TransportPeer } from '../ports/transport.js';
import { suiteOf, type Register, type Suite } from './suite.js';
import { TransportEnds } from './transport-ends.js';
import * as faults from './transport-faults.js';
import * as members from './transport-members.js';
import * as messages from './transport-messages.js';
import * as silence from './transport-silence.js';
import * as snapshots from './transport-snapshots.js';

/** Options of {@link transportSuite}. */
export interface TransportSuiteOptions {
  /**
   * Whether the transport carries snapshots. Without them, a member that lags behind the others' logs cannot catch up.
   *
   * - `required`: the whole snapshot contract is tested.
   * - `none`: `sendSnapshot` must resolve `failed` immediately.
   * - `optional` (default): like `required`, once the transport has offered the receiver a snapshot. If it never does,
   *   a transfer only has to end, and to resolve `failed` when aborted. Unlike the other modes, this does not detect
   *   `ok` for a snapshot that was never received.
   */
  readonly snapshots?: snapshots.SnapshotMode | undefined;
  /**
   * For a network other than TCP: opens a raw stream to a started transport, to which the suite sends garbage. With it,
   * the suite opens no socket, and addresses are `ws://NAME.invalid`. Default: TCP on loopback.
   */
  readonly dial?: ((url: URL) => Duplex | Promise<Duplex>) | undefined;
  /**
   * The longest time in ms that the transport takes to close a connection on which nothing arrives, at most 600,000.
   * Setting it adds four tests: a silent connection is replaced, and one that is idle, slow or in a blocked process is
   * kept. Each takes a little longer than this time, and the last blocks the event loop.
   *
   * They put a TCP relay between two transports. So they are skipped with `dial`, and for a transport that does not
   * connect to the addresses of its peers. Default: these tests are left out.
   */
  readonly silenceMs?: number | undefined;
}

type Body = (ends: TransportEnds, mode: snapshots.SnapshotMode) => Promise<void>;

const cases: readonly (readonly [string, Body])[] = [
  ['delivers every kind of message, both ways, unchanged', messages.deliversBothWays],
  ['names the sender by its link, not by what the message says', messages.saysWhoSent],
  ['keeps the order of what is sent on a connection', messages.keepsOrder],
  ['carries opaque bytes of every size, beside messages', messages.carriesBytes],
  ['carries large frames', messages.carriesLargeFrames],
  ['bounds what waits for a peer that does not read, and says so', messages.boundsWhatWaits],
  ['neither hears nor serves those who are not listed', messages.ignoresStrangers],
  ['obeys setPeers: removed is silent, added again is heard', messages.obeysSetPeers],
  ['reaches a peer that is added while it runs', members.reachesAddedPeers],
  ['dials a peer at its new address', members.followsMovedPeers],
  ['answers requests from unlisted callers, if it supports requests', members.answersRequests],
  ['changes its own id, if it supports requests', members.changesItsId],
  ['send never throws: before start, to nobody, after close', faults.sendNeverThrows],
  ['reports a peer that cannot be reached', faults.reportsUnreachable],
  ['finds a peer that starts later', faults.findsLateStarters],
  ['survives strange bytes on its port', faults.survivesStrangeBytes],
  ['survives a port in use', faults.survivesTakenPort],
  ['closes for good: idempotent, and the address is free at once', faults.closesForGood],
  ['moves a snapshot to a sink that commits it', snapshots.movesSnapshots],
  ['goes on with a snapshot where the sink stands', snapshots.resumesSnapshots],
  ['reports a snapshot that failed, whoever broke it', snapshots.reportsBrokenSnapshots],
  ['ends a snapshot on abort, and lets messages pass meanwhile', snapshots.abortsSnapshots],
  ['ends a snapshot when it closes', snapshots.endsSnapshotsOnClose],
];

const silenceMsMax = 600_000;

function silenceCases(silenceMs: number | undefined): typeof cases {
  if (silenceMs === undefined) return [];
  if (!(Number.isFinite(silenceMs) && silenceMs > 0 && silenceMs <= silenceMsMax))
    throw invalid('silenceMs', `must be a number above 0 and at most ${silenceMsMax}`);
  return [
    ['dials again when a connection goes silent', (ends) => silence.redialsSilentConnections(ends, silenceMs)],
    ['keeps an idle connection', (ends) => silence.keepsIdleConnections(ends, silenceMs)],
    ['keeps a connection while a large frame arrives slowly', (ends) => silence.keepsSlowConnections(ends, silenceMs)],
    ['keeps a connection after a blocked event loop', (ends) => silence.keepsConnectionsWhileBlocked(ends, silenceMs)],
  ];
}

/**
 * The conformance suite for a {@link Transport}. It tests the guarantees that Raft relies on.
 *
 * @param make creates an unstarted transport for a peer whose `address` is `ws://127.0.0.1:PORT`, with a free port. A
 *   transport with another scheme uses only the port, and one without sockets ignores the address. See
 *   {@link TransportSuiteOptions.dial} for other networks.
 * @param register a test runner's `test(name, run)`. Default: the global `test` or `it`. If there is none, run
 *   `suite.tests` yourself.
 * @throws CoterieError ERR_INVALID_ARGUMENT for an invalid `silenceMs`
 * @example
 * ```ts
 * import { test } from 'node:test';
 * import { MemoryNetwork } from 'coterie/raft';
 * import { transportSuite } from 'coterie/raft/testing';
 *
 * const network = new MemoryNetwork();
 * transportSuite(async () => network.transport(), (name, run) => void test(name, run));
 * ```
 */
export function transportSuite(
  make: (self: TransportPeer) => Promise<Transport>,
  register: Register | undefined = globalRegister(),
  options: TransportSuiteOptions = {},
): Suite {
  const run = async (body: Body): Promise<void> => {
    const ends = new TransportEnds(make, options.dial);
    try {
      await body(ends, options.snapshots ?? 'optional');
    } finally {
      await ends.close();
    }
  };
  return suiteOf('transport', [...cases, ...silenceCases(options.silenceMs)], run, register);
}

function globalRegister(): Register | undefined {
  const { test, it } = globalThis as { readonly test?: unknown; readonly it?: unknown };
  const found = typeof test === 'function' ? test : it;
  return typeof found === 'function' ? (found as Register) : undefined;
}
