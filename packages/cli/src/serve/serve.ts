import type { Logger } from '@coterie/kv';
import { createHttpHandler, openPeer, type Peer } from '@coterie/peer';
import { monotonicNow, onStopRequest, pause, stopSignals } from '@coterie/system';
import type { Command } from '../command.js';
import { exitCodes, report } from '../errors.js';
import { environment, exitCodeOfSignal } from '../system-process.js';
import { backupPlanOf, scheduleWhenReady } from './backups.js';
import { consolePath } from './console-plan.js';
import { openGateway } from './etcd-gateways.js';
import { applyQuota } from './etcd-tuning.js';
import { inTermsOfFlags, withFlagNames } from './flag-names.js';
import { greeting } from './greeting.js';
import { HttpListener } from './http-listener.js';
import { createLogger } from './logger.js';
import { planOf, type Plan } from './plan.js';
import type { Settings } from './settings.js';
import { readSettings } from './sources.js';
import { openStandIn } from './stand-in.js';

/** The pause after `ready()` has failed. */
const readyRetryMs = 1000;

/** What must be closed, in the order in which it was opened. */
type Opened = { close(): Promise<void> }[];

/** A terminal sends Ctrl-C to the whole process group, and `npx` forwards it once more. */
const sameSignalMs = 1_000;

export const serve: Command = async ({ ownArguments = [], script }) => {
  const warnings: string[] = [];
  const settings = await readSettings(ownArguments, environment, (message) => warnings.push(message));
  const logger = createLogger(settings);
  for (const message of warnings) logger.warn({}, message);
  const opened: Opened = [];
  const stop = stopSignal(logger);
  try {
    const peer = await start(settings, logger, opened, script);
    const ended = await Promise.race([peer.closed, stop]);
    return ended?.error === undefined ? exitCodes.success : report(ended.error, 'serve');
  } catch (error) {
    throw withFlagNames(error, settings);
  } finally {
    for (const each of opened.toReversed()) await each.close();
  }
};

/** Opens the member and its servers, and adds each to `opened`. Does not wait for a leader. */
async function start(settings: Settings, logger: Logger, opened: Opened, script: string): Promise<Peer> {
  const backups = await backupPlanOf(settings);
  const plan = await planOf(settings, logger);
  const listeners: HttpListener[] = [];
  for (const { origin, address, tls } of plan.http) {
    listeners.push(await HttpListener.open(origin, address, tls && { files: tls, logger }));
    opened.push(listeners.at(-1)!);
  }
  const peer = await openMember(plan, logger, opened);
  const monitoring = createHttpHandler(peer, { processMetrics: true });
  for (const [at, listener] of listeners.entries()) {
    const options = plan.http[at]!.console;
    const consoles = options === undefined ? [] : [(await import('@coterie/console')).createConsole(peer, options)];
    listener.mount(monitoring, ...consoles);
  }
  if (plan.gateways.length > 0) {
    // etcd also serves /health on its metrics URLs, where Kubernetes probes it without a certificate.
    const { createHealthHandler } = await import('@coterie/etcd-gateway');
    for (const listener of listeners) listener.mount(createHealthHandler(peer));
  }
  const http = listeners.map(({ url }) => url);
  const consoles = http.flatMap((url, at) => (plan.http[at]!.console === undefined ? [] : `${url}${consolePath}/`));
  const etcd: string[] = [];
  for (const options of plan.gateways) {
    // etcd serves /metrics, /livez and /readyz on its client URLs too.
    const gateway = await openGateway(peer, { ...options, fallback: monitoring }, settings);
    opened.push(gateway);
    etcd.push(gateway.url);
  }
  const served = { name: peer.name, url: plan.peer.advertise, http, etcd, consoles };
  logger.info(served, 'listening');
  if (backups !== undefined) void scheduleWhenReady(peer, backups, logger);
  void becomesReady(peer, (error) => logger.warn({}, inTermsOfFlags(error, settings))).then(async (isReady) => {
    if (!isReady) return;
    await applyQuota(peer, plan.quotaBytes).catch((error: unknown) => {
      logger.error({ error }, `${settings.origin('quota-backend-bytes')} could not be applied`);
    });
    const url = served.url ?? peer.status().members.find(({ name }) => name === peer.name)?.url;
    process.stdout.write(greeting({ ...served, url }, plan, script));
  });
  return peer;
}

/** A member whose join is refused keeps asking, and is admitted once the operator has fixed the cause. */
async function becomesReady(peer: Peer, warn: (error: string) => void): Promise<boolean> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      await peer.ready();
      return true;
    } catch (error) {
      const { state } = peer.status();
      if (isFirst && state !== 'closed') warn(String(error));
      // `peer.closed` reports a failure that the member cannot recover from.
      if (['closed', 'failed', 'removed'].includes(state)) return false;
      await pause(readyRetryMs, { ref: false });
    }
  }
}

async function openMember({ peer: options, standIn }: Plan, logger: Logger, opened: Opened): Promise<Peer> {
  if (standIn !== undefined) return openStandIn({ peer: { ...options, logger }, standIn }, opened);
  const peer = await openPeer({ ...options, logger });
  opened.push(peer);
  return peer;
}

/** Resolves at the first request to stop, such as SIGTERM. A later one ends the process at once. */
function stopSignal(logger: Logger): Promise<undefined> {
  let firstMs: number | undefined;
  return new Promise((resolve) => {
    const onSignal = (signal: NodeJS.Signals): void => {
      if (firstMs === undefined) logger.info({ signal }, 'shutting down');
      firstMs ??= monotonicNow();
      if (monotonicNow() - firstMs > sameSignalMs) process.exit(exitCodeOfSignal(signal));
      resolve(undefined);
    };
    onStopRequest(stopSignals, onSignal);
  });
}
