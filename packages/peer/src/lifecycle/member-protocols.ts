import type { CoterieError } from '@coterie/errors';
import type { Maintenance } from '@coterie/mvcc/parts';
import { isRestoredUid } from '@coterie/session';
import { Autopilot } from '../autopilot/autopilot.js';
import { Retirement } from '../autopilot/retirement.js';
import { mayBootstrap } from '../membership/identity-check.js';
import { LogSamples } from '../membership/log-samples.js';
import { MemberChanges } from '../membership/member-changes.js';
import { type MemberContext } from '../membership/member-context.js';
import { MemberTracker } from '../membership/member-states.js';
import { MembershipManager } from '../membership/membership-manager.js';
import { RollbackDetector } from '../membership/rollback-detector.js';
import type { Replica } from '../replica/replica.js';
import { supportedLevel } from './peer-parts.js';
import type { StageHost } from './stage-host.js';

/** The membership protocols of a running member. */
export interface MemberProtocols {
  readonly membership: MembershipManager;
  readonly changes: MemberChanges;
  /** Undefined if autopilot is off. */
  readonly retirement: Retirement | undefined;
}

/**
 * Connects the membership protocols to a replica.
 *
 * @param stage the running stage
 * @param rejoin gives up this member's id
 */
export function memberProtocols(
  host: StageHost,
  stage: object,
  { node, log, identity, machine, servedLevel, startedAlone }: Replica,
  maintenance: Maintenance,
  rejoin: (error: CoterieError) => void,
): MemberProtocols {
  const { parts, transport, view, reconnector } = host;
  const { directory, problems, health } = view;
  const { clock, random } = parts.ports;
  const { electionTimeoutMs, heartbeatMs } = parts.options;
  const { join, zone, joinTimeoutMs, clientNames, standIn } = parts;
  const autopilot = parts.autopilot && new Autopilot(parts.autopilot, electionTimeoutMs, parts.logger);
  const policy = parts.policy ?? autopilot;
  const common: MemberContext = {
    directory,
    identity,
    random,
    electionTimeoutMs,
    heartbeatMs,
    supportedLevel: supportedLevel(parts),
    servedLevel,
    now: () => clock.now(),
    status: () => node.status(),
    featureLevel: () => machine.featureLevel,
    send: (link, message) => transport.sendControl(link, message),
    problem: (error, report) => problems.report(report, error),
    diverged: (error) => host.failed(stage, error),
  };
  const alone = Object.keys(parts.peers).length === 1;
  const changes: MemberChanges = new MemberChanges({
    ...common,
    zone,
    policy,
    joinTimeoutMs,
    clientNames,
    bootstrapsAlone: mayBootstrap({}, join !== undefined) && alone,
    keepsRecord: standIn?.keepsRecord,
    // A restored member lists only itself in order to start, and `coterie serve` does that by default.
    hasList: standIn?.hasList ?? (directory.hasList && !(alone && isRestoredUid(identity.uid!))),
    tracker: new MemberTracker(health, transport.snapshotBytes, electionTimeoutMs),
    termAt: (index) => node.termAt(index),
    change: (change, records) => node.changeMembership(change, records),
    checkAddress: (address) => transport.checkAddress(address),
    ping: (member) => membership.ping(member),
    stored: () => host.identity(),
    saveUrl: (url) => host.saveIdentity({ ...host.identity(), url }),
    onReport: (report) => view.onReport(report),
  });
  const samples = new LogSamples(node, log, (work) => host.runIfCurrent(stage, work));
  const membership: MembershipManager = new MembershipManager({
    ...common,
    changes,
    replaced: rejoin,
    noteIdentity: (fields) => host.noteIdentity(fields),
    removed: (permanently) => host.removed(stage, permanently),
    rollback: new RollbackDetector({ ...common, transport, problems, node, samples, startedAlone, rolledBack: rejoin }),
    network: { reconnector, problems, answers: (member) => health.answers(member, clock.now()) },
    absent: (status) => changes.leader.absent(status),
    raiseLevel: (level, members) => maintenance.raiseLevel(level, members),
  });
  return { membership, changes, retirement: autopilot && new Retirement({ ...common, autopilot }) };
}
