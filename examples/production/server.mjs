// One worker. All workers of a host share one member of the cluster.
import { closeOnSignals, createHttpHandler, createLocks, openSharedPeer } from 'coterie';
import { scheduleBackups } from 'coterie/backups';
import { createConsole } from 'coterie/console';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { basename, join } from 'node:path';
import { inspect } from 'node:util';
import { address, peers, settings } from './settings.cjs';

// The AWS SDK reads its region and credentials from the environment.
Object.assign(process.env, settings);

// Only `deploy.sh bootstrap` creates this file. Otherwise an empty member joins, and never starts an empty cluster.
const bootstrap = existsSync(join(import.meta.dirname, 'BOOTSTRAP'));

/** One line per record, so that each has a timestamp in PM2's log. */
const logWith = (print) => (fields, message) => print(`${message} ${inspect(fields, { breakLength: Infinity })}`);

function openMember() {
  return openSharedPeer({
    name: settings.NAME,
    dataDir: settings.DATA_DIR,
    listen: { host: address.hostname, port: Number(address.port), tls: 'secret' },
    cluster: {
      id: 'shop',
      secret: settings.SECRET.split(','), // two during a rotation
      peers,
      join: bootstrap ? undefined : Object.values(peers),
    },
    memoryBytes: Number(settings.MEMORY_MIB) * 2 ** 20,
    // A host that only votes passes the leadership on.
    leaderPriority: settings.PORT ? 1 : 0,
    featureLevelMax: settings.FEATURE_LEVEL_MAX ? Number(settings.FEATURE_LEVEL_MAX) : undefined,
    logger: { debug() {}, info: logWith(console.log), warn: logWith(console.warn), error: logWith(console.error) },
    onHost: serveConsole,
  });
}

/** Runs in whichever worker hosts the member. */
function serveConsole(peer) {
  const server = createServer(createConsole(peer)).on('error', console.error);
  server.listen({ host: '127.0.0.1', port: Number(settings.CONSOLE_PORT), exclusive: true });
  peer.onClose(() => server.close().closeAllConnections());
}

async function listen(port, handler) {
  const server = createServer(handler).listen(Number(port), address.hostname);
  await once(server, 'listening');
  return server;
}

/** The first deploy fails if a host cannot store backups. One of its workers tries at a time, until one succeeds. */
async function takeFirstBackup(kv, backups) {
  const marker = join(import.meta.dirname, 'BACKED_UP');
  const mutex = createLocks(kv).mutex(`first-backup-${settings.NAME}`);
  await mutex.run(async () => {
    if (existsSync(marker)) return;
    await backups.run();
    await writeFile(marker, '');
  });
}

/** Waits for a quorum. */
async function startApplication(kv) {
  const backups = await scheduleBackups(kv, {
    to: settings.BACKUP_TO,
    schedule: settings.BACKUP_SCHEDULE,
    encryptTo: settings.BACKUP_ENCRYPT_TO ? [settings.BACKUP_ENCRYPT_TO] : undefined,
  });
  if (bootstrap) await takeFirstBackup(kv, backups);
  // For paths such as express.static('public'). A relative BACKUP_TO is resolved by now, outside the releases.
  process.chdir(import.meta.dirname);
  const { createApp } = await import('./app.mjs');
  return listen(settings.PORT, await createApp(kv, settings));
}

let kv;
try {
  kv = await openMember();
  let started = false;
  const starting = Promise.all(settings.PORT ? [startApplication(kv)] : []);
  // PM2 stops the old worker as soon as this one listens, so the application comes first. Only a member without a
  // quorum serves its metrics earlier, because the alerts need them.
  const untilNoQuorum = new Promise((resolve) => kv.ready({ timeoutMs: 10_000 }).catch(resolve));
  await Promise.race([starting, untilNoQuorum]);
  const probes = createHttpHandler(kv);
  const metrics = await listen(settings.METRICS_PORT, (request, response) => {
    // A deploy waits for these two.
    if (!started && ['/release', '/readyz'].includes(request.url)) response.writeHead(503).end();
    else if (request.url === '/release') response.end(`${basename(import.meta.dirname)}\n`);
    else probes(request, response);
  });
  const servers = await starting;
  const { queueWorkers = [] } = settings.PORT ? await import('./app.mjs') : {};
  const workers = { close: () => Promise.all(queueWorkers.map((worker) => worker.close())) };
  started = true;
  // One list, in this order: the last requests may wait for a job, and both use the member.
  // The workers keep taking jobs while a response is open, so end your event streams in an item before the servers.
  closeOnSignals([...servers, metrics, workers, kv]);
} catch (error) {
  console.error(error);
  // A deploy prints this file, because its user may not be allowed to read the journal.
  await writeFile(join(import.meta.dirname, 'START_ERROR'), `${inspect(error)}\n`).catch(console.error);
  // This releases claimed jobs. Otherwise each failed start would count as their crash, until they fail for good.
  await kv?.close().catch(console.error);
  // PM2 would keep a worker online whose top-level await has rejected.
  process.exit(1);
}
