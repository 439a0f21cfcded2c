import * as s3 from '@aws-sdk/client-s3';
import { freePort } from '@coterie/examples/free-ports';
import { lacks } from '@coterie/test-support/requirements';
import { temporaryDirectory } from '@coterie/test-support/temporary-paths';
import { until } from '@coterie/test-support/until';
import { connect, openPeer, type Kv } from 'coterie';
import { scheduleBackups, type StoredBackup } from 'coterie/backups';
import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from 'vitest';
import { bin } from '../../cli/test/command.js';
import { listBackups, openDestination } from '../src/parts.js';

process.env['AWS_EC2_METADATA_DISABLED'] = 'true';
const root = temporaryDirectory();
const manual = fs.readFileSync(new URL('../../../docs/operations/backup.md', import.meta.url), 'utf8');
const credentials = { accessKeyId: 'drill', secretAccessKey: 'the-secret-of-the-drill' };
const [address, Bucket, hangMs] = [`127.0.0.1:${await freePort()}`, 'bucket', 120_000];
const env = {
  PATH: process.env['PATH'],
  HOME: root,
  TMPDIR: root,
  AWS_ENDPOINT_URL: `http://${address}`,
  AWS_REGION: 'us-east-1',
  AWS_ACCESS_KEY_ID: credentials.accessKeyId,
  AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
  AWS_EC2_METADATA_DISABLED: 'true',
  MINIO_ROOT_USER: credentials.accessKeyId,
  MINIO_ROOT_PASSWORD: credentials.secretAccessKey,
  MINIO_UPDATE: 'off',
  MINIO_CALLHOME_ENABLE: 'off',
  MINIO_BROWSER: 'off',
};
const bucket = new s3.S3Client({ endpoint: env.AWS_ENDPOINT_URL, region: env.AWS_REGION, credentials });
const installed = (program: string): boolean => spawnSync(program, ['--version'], { env }).status === 0;
const running = new Map<string, ChildProcess>();
let log = '';

/** The manual's command that starts like this, without its comment. */
function fromManual(start: string): string {
  const line = manual.split('\n').find((each) => each.trim().startsWith(start));
  expect(line, `a command '${start}' in the manual`).toBeDefined();
  return line!.replace(/ # .*/, '');
}

const withCoterie = (line: string): string => line.replace('npx coterie', `"${process.execPath}" "${bin}"`);

/** Runs a command on the machine of member a. */
async function shell(line: string, more: object = {}): Promise<string> {
  const options = { cwd: path.join(root, 'a'), env: { ...env, ...more } };
  return (await promisify(execFile)('sh', ['-c', withCoterie(line)], options)).stdout;
}

function start(machine: string, line: string, more: object = {}): void {
  const cwd = path.join(root, machine);
  fs.mkdirSync(cwd, { recursive: true });
  const child = spawn('sh', ['-c', `exec ${withCoterie(line)}`], { cwd, env: { ...env, ...more } });
  for (const output of [child.stdout, child.stderr])
    output.on('data', (text) => (log += `${machine}: ${String(text)}`));
  running.set(machine, child);
}

async function kill(machine: string): Promise<void> {
  const child = running.get(machine)!;
  if (child.kill('SIGKILL')) await once(child, 'exit');
}

const listed = async (to = 's3://bucket/shop'): Promise<StoredBackup[]> =>
  listBackups(await openDestination('to', to, bucket), AbortSignal.timeout(hangMs));
const uploads = async (): Promise<unknown[]> =>
  (await bucket.send(new s3.ListMultipartUploadsCommand({ Bucket }))).Uploads?.map(({ Key }) => Key) ?? [];
const backupAfter = (revision: number): Promise<StoredBackup> =>
  until(
    'a new backup',
    async () => (await sleep(200).then(() => listed())).find((each) => each.revision > revision),
    hangMs,
  );

/** More than one part of an upload. */
async function fill(kv: Pick<Kv, 'put'>): Promise<void> {
  for (let at = 0; at < 24; at++) await kv.put(`large/${at}`, randomBytes(120_000).toString('hex'));
}

/** The application's keys are written once, so their revisions tell which of them a backup must have. */
async function entriesOf(kv: Pick<Kv, 'iterate'>): Promise<{ key: string; value: string; modRevision: number }[]> {
  const entries = [];
  for await (const { key, value, modRevision } of kv.iterate({ lt: '~' })) entries.push({ key, value, modRevision });
  return entries;
}

describe.skipIf(lacks('shell', { minio: installed('minio'), age: installed('age') }))('with an S3 server', () => {
  beforeAll(async () => {
    fs.mkdirSync(path.join(root, 'a'));
    start('s3', `minio server --quiet --address ${address} ./objects`);
    await until('the bucket', () => bucket.send(new s3.CreateBucketCommand({ Bucket })), hangMs);
  }, 2 * hangMs);
  afterAll(() => Promise.all([...running.keys()].map(kill)));

  test(
    'the manual restores three members that lose their leaders, and then all disks',
    { timeout: 600_000 },
    async () => {
      onTestFailed(() => console.log(log));
      await shell(fromManual('age-keygen -o'));
      const publicKey = (await shell('age-keygen -y key.txt')).trim();
      const names = ['a', 'b', 'c'];
      const [urls, http] = [{}, {}] as [Record<string, string>, Record<string, string>];
      for (const name of names)
        [urls[name], http[name]] = [`ws://127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
      const serve = (name: string, flags = ''): void =>
        start(name, `${fromManual('npx coterie serve --backup-to').replace('age1…', publicKey)} ${flags}`, {
          COTERIE_NAME: name,
          COTERIE_CLUSTER: 'shop',
          COTERIE_DATA_DIR: './data/shop',
          COTERIE_PEERS: names.map((each) => `${each}=${urls[each]}`).join(),
          COTERIE_HTTP: http[name],
          COTERIE_BACKUP_SCHEDULE: '*/3 * * * * *',
          COTERIE_BACKUP_KEEP_LAST: '2',
        });
      const connected = () =>
        until(
          'a leader',
          () =>
            connect({ urls: Object.values(urls), cluster: { id: 'shop' }, requestTimeoutMs: hangMs, logger: false }),
          hangMs,
        );
      for (const name of names) serve(name);
      await using client = await connected();
      await fill(client);

      // The load goes on until the disaster.
      const written = await entriesOf(client);
      const stop = new AbortController();
      const load = (async () => {
        for (let at = 0; !stop.signal.aborted; at++) {
          await sleep(5);
          const entry = { key: `order/${String(at).padStart(6, '0')}`, value: `${at}` };
          written.push({ ...entry, modRevision: (await client.put(entry.key, entry.value)).revision });
        }
      })();
      load.catch(() => undefined);
      await backupAfter(written.at(-1)!.modRevision);
      for (let round = 0; round < 2; round++) {
        const leader = await until(
          'a leader',
          async () => (await client.status())['leader'] as string | undefined,
          hangMs,
        );
        await until('an upload in progress', async () => (await uploads())[0], hangMs);
        await kill(leader);
        serve(leader);
        await backupAfter((await client.put('~killed', leader)).revision);
      }
      const { wallMs } = (await listed()).at(-1)!;
      for (const name of names) {
        const metrics = async (): Promise<string> => (await fetch(`http://${http[name]}/metrics`)).text();
        const lastMs = async () =>
          Math.round(1000 * Number(/^coterie_backup_last\S+ (\S+)/m.exec(await metrics())?.[1]));
        await expect.poll(lastMs, { timeout: hangMs, interval: 200 }).toBeGreaterThanOrEqual(wallMs);
      }
      await expect.poll(async () => [(await listed()).length, await uploads()], { timeout: hangMs }).toEqual([2, []]);
      stop.abort();
      await load;
      await client.close();
      await Promise.all(names.map(kill));
      for (const name of names) fs.rmSync(path.join(root, name, 'data'), { recursive: true });

      expect(await shell(fromManual('npx coterie verify --latest'))).toContain('is intact');
      const last = (await listed()).at(-1)!;
      expect(await shell(fromManual('npx coterie backups'))).toContain(last.address);
      expect(await shell(fromManual('npx coterie restore --latest'))).toContain(`Restored ${last.keys} keys`);
      for (const name of names) serve(name, name === 'a' ? '' : `--join ${urls['a']}`);
      await using restored = await connected();
      const voters = async () => (await restored.members.list()).filter(({ voter, healthy }) => voter && healthy);
      await expect.poll(voters, { timeout: hangMs, interval: 200 }).toHaveLength(3);
      const expected = written.filter(({ modRevision }) => modRevision <= last.revision);
      expect(expected.length).toBeGreaterThan(30);
      expect(await entriesOf(restored)).toEqual(expected);

      const { Body } = await bucket.send(new s3.GetObjectCommand({ Bucket, Key: `shop/${last.name}` }));
      fs.writeFileSync(path.join(root, 'a', 'shop.backup.age'), await Body!.transformToByteArray());
      expect(await shell(fromManual('age --decrypt'))).toContain(
        `${last.keys} keys of cluster 'shop' at revision ${last.revision} `,
      );

      // The restored cluster resumes the schedule by itself, as a new history.
      expect((await backupAfter(last.revision)).history).not.toBe(last.history);
      await Promise.all(names.map(kill));
      expect(await listed()).toContainEqual(last);
      expect(log).not.toContain(credentials.secretAccessKey);
    },
  );

  test("the application's client works, and a run deletes only its own stale uploads", async () => {
    await using peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'own', solo: true } });
    const to = 's3://bucket/a folder/own/';
    const backups = await scheduleBackups(peer, { to, s3: bucket, keep: { last: 1 }, schedule: '0 0 29 2 *' });
    const { name } = await backups.run();
    const [stale, ...others] = [`a folder/own/${name}`, 'a folder/own/video', `a folder/own2/${name}`];
    for (const Key of [stale, ...others]) await bucket.send(new s3.CreateMultipartUploadCommand({ Bucket, Key }));
    await fill(peer);
    const second = await backups.run();
    expect(await listed(to)).toEqual([second]);
    expect((await uploads()).filter((key) => String(key).startsWith('a folder')).sort()).toEqual(others);
    expect(await shell(`npx coterie verify '${second.address}'`)).toContain('is intact');
  });
});
