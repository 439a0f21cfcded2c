// Three hosts back up to one path, behind which each has its own folder, or all have one share. Between runs, members
// restart, are replaced, lose their mount and hand over the leadership.
//
// A run must fail, and write nothing, exactly if its member has succeeded before and its mount is gone.
import { freePorts } from '@coterie/examples/free-ports';
import { SeededRandom } from '@coterie/raft/testing';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { openPeer, openSharedPeer, restoreBackup, type Peer, type SharedPeer } from 'coterie';
import { scheduleBackups, type Backups } from 'coterie/backups';
import fs from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { rarely } from './faulty-world.mjs';

const fresh = temporaryPaths();
const patience = { timeoutMs: 60_000 };

class Host {
  readonly name: string;
  readonly dataDir = fresh();
  readonly #open: () => Promise<Peer | SharedPeer>;
  readonly #to: string;
  /** Where its folder is kept between runs. */
  folder: string;
  hasSucceeded = false;
  peer!: Peer | SharedPeer;
  #backups!: Backups;

  constructor(name: string, peers: Readonly<Record<string, string>>, to: string, folder: string) {
    const listen = { host: '127.0.0.1', port: Number(new URL(peers[name]!).port) };
    const cluster = { id: 'shop', peers };
    const options = { name, dataDir: this.dataDir, listen, cluster, requestTimeoutMs: 60_000, logger: false } as const;
    this.name = name;
    this.#open = () => (name === 'a' ? openSharedPeer(options) : openPeer(options));
    this.#to = to;
    this.folder = folder;
  }

  async start(): Promise<void> {
    this.peer = await this.#open();
    await this.peer.ready(patience);
    this.#backups = await scheduleBackups(this.peer, { to: this.#to, schedule: rarely });
  }

  async backUp(): Promise<void> {
    if (fs.existsSync(this.folder)) fs.renameSync(this.folder, this.#to);
    await this.#backups.run();
    fs.renameSync(this.#to, this.folder);
    this.hasSucceeded = true;
  }

  async backUpUnmounted(isMissing: boolean): Promise<void> {
    if (!isMissing) fs.mkdirSync(this.#to);
    await expect(this.#backups.run()).rejects.toMatchObject({ code: 'ERR_STORAGE' });
    // This fails if the run has left a file.
    if (!isMissing) fs.rmdirSync(this.#to);
    expect(fs.existsSync(this.#to)).toBe(false);
  }
}

test.each([
  ['a folder each', 1],
  ['one share', 2],
])('hosts with %s fail only without their mount', { timeout: 240_000 }, async (layout, seed) => {
  const random = new SeededRandom(seed);
  const ports = await freePorts(3);
  const peers = Object.fromEntries(['a', 'b', 'c'].map((name, at) => [name, `ws://127.0.0.1:${ports[at]!}`]));
  const to = fresh();
  const share = layout === 'one share' ? fresh() : undefined;
  const hosts = Object.keys(peers).map((name) => new Host(name, peers, to, share ?? fresh()));
  onTestFinished(async () => {
    await Promise.all(hosts.map((host) => host.peer.close()));
  });
  await Promise.all(hosts.map((host) => host.start()));

  for (const event of ['lead', 'restart', 'replace', 'lead', 'restart', 'replace', 'restart']) {
    for (let runs = 0; runs < 3; runs++) await random.pick(hosts).backUp();
    const host = random.pick(hosts);
    if (event === 'lead') await host.peer.transferLeadership({ to: host.name, ...patience });
    else {
      await host.peer.close();
      if (event === 'replace') {
        fs.rmSync(host.dataDir, { recursive: true });
        host.folder = share ?? fresh();
        host.hasSucceeded = false;
      }
      await host.start();
      const voters = async () => (await host.peer.members.list()).filter(({ voter }) => voter).length;
      await expect.poll(voters, { timeout: patience.timeoutMs }).toBe(3);
    }
    for (const each of hosts) if (each.hasSucceeded) await each.backUpUnmounted(random.chance(0.5));
    await host.backUp();
  }
});

test('a restored member backs up to an empty folder at the same path', async () => {
  const [to, dataDir] = [fresh(), fresh()];
  const member = { name: 'a', cluster: { id: 'shop', solo: true }, logger: false } as const;
  await using lost = await openPeer({ ...member, dataDir: ':memory:' });
  await (await scheduleBackups(lost, { to, schedule: rarely })).run();
  const file = fresh();
  await lost.backup(fs.createWriteStream(file));
  fs.rmSync(to, { recursive: true });

  await restoreBackup(fs.createReadStream(file), { name: 'a', cluster: member.cluster, dataDir });
  await using restored = await openPeer({ ...member, dataDir });
  const { address } = await (await scheduleBackups(restored, { to, schedule: rarely })).run();
  expect(fs.existsSync(address)).toBe(true);
});
