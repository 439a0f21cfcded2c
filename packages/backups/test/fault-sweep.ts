// Puts a fault at each call that a run makes on the destination and the temporary file. A clean run lists the calls.
//
// After each case, every listed backup must have the model's state, the last recorded success must exist, and later
// runs must succeed and clear all leftovers.
import { Decrypter, generateIdentity, identityToRecipient } from 'age-encryption';
import { CoterieError, openSharedPeer, type SharedPeer } from 'coterie';
import { openStore, restoreStore } from 'coterie/mvcc';
import { readBackup } from '@coterie/mvcc/parts';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, vi } from 'vitest';
import { parseName, planBackups, startBackups } from '../src/parts.js';
import { interceptFiles, numbering, optionsOf, type Gate, type Kind } from './faulty-world.mjs';
import { ManualClock } from './manual-clock.js';

export const kinds: readonly Kind[] = ['directory', 'custom', 's3', 's3 in parts'];

/** `lie` reports success without the effect, or returns other bytes. A stalled call goes on after the next run. */
export type Fault = 'fail' | 'fail afterwards' | 'stall' | 'lie' | 'kill';

const identity = await generateIdentity();
const foreign = ['notes.txt', 'shop-1_2020-01-01T00-00-00.000Z_r1_k0.backup'];

function applies(kind: Kind, fault: Fault, call: string): boolean {
  // Only the reads of the temporary file depend on the destination. Of many, the one between two parts matters.
  if (kind === 's3 in parts' && !/^(tmp read 85|s3 (Create|Upload|Complete))/.test(call)) return false;
  if (kind !== 'directory' && /^tmp (?!read |writeFile 2)/.test(call)) return false;
  if (fault === 'kill') return kind === 'directory' || !call.startsWith('tmp');
  if (fault === 'lie') return /^(tmp (writeFile|read)|put) /.test(call);
  // No caller could close such a file.
  return !call.includes(fault === 'fail' ? 'close' : 'open') || fault === 'stall';
}

/** The application's keys at each revision, and the checks of the destination against them. */
class Model {
  readonly #writes: { revision: number; key: string; value: string }[] = [];
  readonly #restored = new Map<string, Buffer>();
  readonly #root: string;
  readonly #peer: SharedPeer;

  constructor(root: string, peer: SharedPeer) {
    this.#root = root;
    this.#peer = peer;
  }

  async put(key: string, value: string): Promise<void> {
    this.#writes.push({ key, value, revision: (await this.#peer.put(key, value)).revision });
  }

  files(folder: string): string[] {
    return fs.readdirSync(path.join(this.#root, folder)).sort();
  }

  /** Compares each new or changed backup. Those of clean runs are only read, which is faster. @returns all */
  async checkListed(how: 'read' | 'restore'): Promise<NonNullable<ReturnType<typeof parseName>>[]> {
    const listed = this.files('stored').flatMap((name) => (foreign.includes(name) ? [] : (parseName(name) ?? [])));
    for (const { name, revision, keys } of listed) {
      const bytes = fs.readFileSync(path.join(this.#root, 'stored', name));
      if (this.#restored.get(name)?.equals(bytes)) continue;
      const [decrypter, dir] = [new Decrypter(), path.join(this.#root, 'restored')];
      decrypter.addIdentity(identity);
      fs.rmSync(dir, { recursive: true, force: true });
      const plain = name.endsWith('.age') ? await decrypter.decrypt(bytes) : bytes;
      const found = new Map<string, string>();
      if (how === 'restore') {
        expect(await restoreStore(Readable.from([plain]), { dir })).toMatchObject({ keys, backup: { revision } });
        await using store = await openStore({ dir });
        for await (const { key, value } of store.iterate({ lt: '~' })) found.set(key, value);
      } else {
        for await (const part of readBackup(Readable.from([plain])))
          for (const { key, record } of part.kind === 'keys' ? part.items : [])
            if (key < '~') found.set(key, Buffer.from(record.value).toString());
      }
      const written = this.#writes.filter((each) => each.revision <= revision);
      expect(found).toEqual(new Map(written.map(({ key, value }) => [key, value])));
      this.#restored.set(name, bytes);
    }
    for (const name of this.#restored.keys()) if (!this.files('stored').includes(name)) this.#restored.delete(name);
    return listed;
  }
}

class Injector {
  readonly clock = new ManualClock();
  calls: string[] = [];
  /** How long each call takes on `clock`. */
  callMs = 0;
  resume: (() => void) | undefined;
  #numbered = numbering();
  #armed: readonly [] | readonly [string, Fault] = [];

  arm(...armed: [] | [string, Fault]): void {
    [this.calls, this.#numbered, this.#armed] = [[], numbering(), armed];
  }

  readonly gate: Gate = async (label, call) => {
    const [target, fault] = this.#armed;
    this.calls.push(this.#numbered(label));
    this.clock.advance(this.callMs);
    if (this.calls.at(-1) !== target) return call();
    if (fault === 'stall') {
      setImmediate(() => this.clock.advance(3_600_000));
      await new Promise<void>((resolve) => (this.resume = resolve));
      return call();
    }
    if (fault === 'lie') return label === 'tmp read' ? { ...(await call()), buffer: Buffer.alloc(65_536) } : undefined;
    if (fault === 'fail afterwards') await call();
    throw new Error('an injected fault');
  };
}

async function killRun(peer: SharedPeer, order: object): Promise<undefined> {
  const own = (await peer.leases()).map(({ id }) => id);
  const program = fileURLToPath(new URL('killed-run.mjs', import.meta.url));
  const child = spawn(process.execPath, ['--no-warnings', program, JSON.stringify(order)], { stdio: 'inherit' });
  expect(await once(child, 'exit')).toEqual([null, 'SIGKILL']);
  // Instead of waiting for its session to expire.
  for (const { id } of await peer.leases()) if (!own.includes(id)) await (await peer.attachLease(id)).revoke();
  return undefined;
}

/** @returns the number of cases */
export async function sweep(root: string, kind: Kind, faults: readonly Fault[]): Promise<number> {
  for (const folder of ['tmp', 'stored', 'uploads']) fs.mkdirSync(path.join(root, folder), { recursive: true });
  for (const name of foreign) fs.writeFileSync(path.join(root, 'stored', name), '');
  const member = { name: 'a', dataDir: path.join(root, 'data'), cluster: { id: 'shop', solo: true } } as const;
  await using peer = await openSharedPeer({ ...member, logger: false });
  const [model, injector] = [new Model(root, peer), new Injector()];
  for (let at = 0; at < (kind === 's3 in parts' ? 85 : 1); at++) await model.put(`large/${at}`, `${at}`.padEnd(70_000));
  const encryptTo = kind === 'directory' ? [await identityToRecipient(identity)] : undefined;
  const plan = await planBackups({ ...optionsOf(kind, root, injector.gate), encryptTo });
  const backups = await startBackups(peer.peer!, plan, injector.clock);
  const files = interceptFiles(root, injector.gate);
  onTestFinished(files.restore);
  // Slow calls are no stall, however many a step makes. This run is first, because each stall raises the limit.
  injector.callMs = 8_000;
  await backups.run();
  injector.callMs = 0;
  injector.arm();
  let good = await backups.run();

  /** A stalled file system call keeps one of libuv's four threads, so no other call may join it. */
  async function retryOnStalledDisk(target: string): Promise<void> {
    // No run waits for this call, so only the next one finds that it has stalled. Its listing must not time out.
    using writing = vi.spyOn(peer.peer!, 'backup');
    const tick = () => injector.clock.advance(writing.mock.calls.length > 0 ? 3_600_000 : 0);
    const ticks = target.startsWith('tmp close') ? setInterval(tick, 5) : undefined;
    await expect(backups.run().finally(() => clearInterval(ticks))).rejects.toBeInstanceOf(CoterieError);
    await expect(backups.run()).rejects.toThrow('has not returned');
    expect(injector.calls.filter((call) => call.startsWith(target.split(' ')[0]!))).toEqual([]);
    injector.resume?.();
    await vi.waitFor(() => backups.run(), { interval: 5, timeout: 20_000 });
  }

  async function runCase(target: string, fault: Fault): Promise<void> {
    await model.put('case', `${fault} ${target}`);
    injector.arm(target, fault);
    const reported = await (fault === 'kill'
      ? killRun(peer, { kind, root, target, member, encryptTo })
      : backups.run().catch((error: unknown) => {
          expect(error).toBeInstanceOf(CoterieError);
          return undefined;
        }));
    if (fault !== 'kill') expect(injector.calls).toContain(target);
    injector.arm();
    expect(files.renamedUnsynced(), 'backups that a power loss could truncate').toEqual([]);
    const listed = await model.checkListed('restore');
    const { lastMs } = JSON.parse((await peer.get('~recipes/backups/status'))!.value);
    expect(
      listed.map(({ wallMs }) => wallMs),
      'the last recorded success exists',
    ).toContain(lastMs);
    if (fault !== 'kill') expect(lastMs).toBe((reported ?? good).wallMs);

    if (fault === 'stall' && /^(tmp|stored) /.test(target)) await retryOnStalledDisk(target);
    else good = await backups.run();
    injector.resume?.();
    await expect.poll(files.openFiles, { interval: 5, timeout: 20_000 }).toBe(0);
    const leftovers = (): string[] => ['stored', 'tmp', 'uploads'].flatMap((folder) => model.files(folder));
    // A resumed call may complete an older backup, or begin an upload. Another run must then clear it.
    if (fault === 'stall') good = await backups.run();
    await expect.poll(leftovers, { interval: 5, timeout: 10_000 }).toEqual([...foreign, good.name].sort());
    await model.checkListed('read');
  }

  const { calls } = injector;
  const cases = faults.flatMap((fault) => calls.flatMap((call) => (applies(kind, fault, call) ? { call, fault } : [])));
  for (const { call, fault } of cases) {
    await runCase(call, fault).catch((cause: unknown) => {
      throw new Error(`${fault} at ${call}`, { cause });
    });
  }
  return cases.length;
}
