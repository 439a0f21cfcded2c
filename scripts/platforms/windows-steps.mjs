// The steps of `npm run platforms` that only concern Windows.
import { ClassicLevel } from 'classic-level';
import { closeOnSignals, openPeer } from 'coterie';
import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { load, lockServer, run, solo, stepCommand } from './processes.mjs';

/** libuv's flag for a file that no other handle may open, rename or remove (UV_FS_O_EXLOCK). */
const exclusive = 0x10000000;

const folder = path.join(solo.dataDir, 'store/store-1/kv');
const inStore = (/** @type {RegExp} */ pattern) => fs.readdirSync(folder).filter((name) => pattern.test(name));
const holdBriefly = (/** @type {string} */ file) => {
  const held = fs.openSync(file, fs.constants.O_RDONLY | exclusive);
  return sleep(1000).then(() => fs.closeSync(held));
};

/** @type {Record<string, (...args: string[]) => Promise<void>>} */
export const windowsSteps = {
  async 'unusual paths'() {
    const drive = ['Q', 'R', 'S'].find((letter) => !fs.existsSync(`${letter}:\\`));
    await assert.rejects(openPeer({ ...solo, dataDir: `${drive}:\\data\\a` }), {
      code: 'ERR_STORAGE',
      message: /the drive .* does not exist/,
    });
    await (await openPeer({ ...solo, dataDir: path.toNamespacedPath(path.resolve('prefixed')) })).close();
    await assert.rejects(openPeer({ ...solo, dataDir: String.raw`\\?\Volume{1}\data` }), /drive letter/);
    await assert.rejects(openPeer({ ...solo, dataDir: 'Acme Inc./data' }), /must not end with a dot/);
    fs.writeFileSync('file', '');
    await assert.rejects(openPeer({ ...solo, dataDir: 'file/below' }), /it is a file, or below one/);
  },

  async 'busy files'() {
    const log = path.join(solo.dataDir, 'wal');
    const segments = () => fs.readdirSync(log).filter((name) => name.endsWith('.wal'));
    const peer = await openPeer(solo);
    await load(peer, 2000);
    const [first = ''] = segments();
    const held = fs.openSync(path.join(log, first), fs.constants.O_RDONLY | exclusive);
    await load(peer, 25_000);
    await peer.compact((await peer.put('last', '')).revision, { physical: true, timeoutMs: 120_000 });
    await load(peer, 100);
    assert.deepEqual(segments().map(parseFloat).slice(0, 3), [1, 2, 3]);
    fs.closeSync(held);
    for (let waitedMs = 0; segments().includes(first); waitedMs += 100) {
      assert.ok(waitedMs < 30_000, 'the segment is removed once it is free');
      await sleep(100);
    }
    await peer.close();
    await (await openPeer(solo)).close();
  },

  async 'busy store'() {
    const first = await openPeer(solo);
    await load(first, 3000);
    await first.compact((await first.put('expires', '', { ttlMs: 60_000 })).revision, { physical: true });
    await first.close();
    await (await openPeer(solo)).close();

    const [, peer] = await Promise.all([holdBriefly(path.join(folder, 'LOCK')), openPeer(solo)]);
    const tables = inStore(/\.ldb$/);
    assert.notDeepEqual(tables, []);
    // LevelDB has opened some of them already.
    await Promise.all([
      Promise.allSettled(tables.map(async (name) => holdBriefly(path.join(folder, name)))),
      assert.rejects(peer.range({ prefix: 'k/' }, { timeoutMs: 300 }), { code: 'ERR_TIMEOUT' }),
      load(peer, 3000),
    ]);

    const time = path.join(solo.dataDir, 'TIME');
    await peer.put('expires', '', { ttlMs: 5000 });
    fs.appendFileSync(time, '');
    const held = fs.openSync(time, fs.constants.O_RDONLY | exclusive);
    const delay = monitorEventLoopDelay();
    delay.enable();
    await sleep(3000);
    assert.ok(delay.max < 1.9e9, 'saving the time does not wait for its file');
    fs.closeSync(held);
    await peer.close();
    await (await openPeer(solo)).close();
  },

  /** A scanner that arrives just as LevelDB opens must not get a log with data, and does no harm with an empty one. */
  async 'busy log'() {
    const first = await openPeer(solo);
    await load(first, 3000);
    await first.close();
    const { prototype } = /** @type {any} */ (ClassicLevel);
    const { _open } = prototype;
    for (const hasData of [true, false]) {
      // Opening starts an empty log.
      const level = new ClassicLevel(folder);
      await level.open();
      if (hasData) await level.del('no such key');
      await level.close();
      const log = path.join(
        folder,
        inStore(/\.log$/)
          .sort()
          .at(-1) ?? '',
      );
      /** @type {Promise<void> | undefined} */
      let held;
      prototype._open = function (/** @type {unknown[]} */ ...args) {
        if (this.location.endsWith('kv')) {
          prototype._open = _open;
          if (hasData) assert.throws(() => holdBriefly(log), { code: 'EBUSY' });
          else held = holdBriefly(log);
        }
        return _open.apply(this, args);
      };
      const peer = await openPeer(solo);
      assert.equal(prototype._open, _open, 'the scanner came');
      assert.equal((await peer.range({ prefix: 'k/' }, { countOnly: true })).count, 3000);
      await Promise.all([held, peer.close()]);
    }
  },

  async 'batch files'() {
    const { peer, locked } = await lockServer();
    // Passes its arguments on, as npm.cmd does.
    const line = stepCommand('show arguments').map((word) => `"${word}"`);
    fs.mkdirSync('my (tools)');
    fs.writeFileSync('my (tools)/job.cmd', `@echo off\r\n${line.join(' ')} %*\r\n`);
    process.env['PATH'] = [path.resolve('my (tools)'), path.dirname(process.execPath), process.env['PATH']].join(';');

    // No `%`: Wine's cmd.exe expands a line several times, unlike that of Windows.
    const args = ['plain', 'two words', '', '" & echo x > injected & "', 'a|b<c>^', 'hi!', 'C:\\a b\\', 'a\\"b'];
    for (const name of ['job', 'job.cmd', 'my (tools)/job.cmd']) {
      assert.deepEqual(await locked([name, ...args]), { code: 7, printed: '' });
      assert.deepEqual(JSON.parse(fs.readFileSync('seen', 'utf8')).args, args);
      fs.rmSync('seen');
    }
    assert.ok(!fs.existsSync('injected'));
    for (const refused of ['two\nlines', '%OS%', '!OS!']) assert.equal((await locked(['job', refused])).code, 126);
    assert.equal((await locked(['no-such-program'])).code, 127);
    const { code, printed } = await locked(['npm', '--version']);
    assert.equal(code, 0);
    assert.match(printed, /^\d+\.\d+\.\d+$/m);
    await peer.close();
  },

  /** Only a console can send these signals, so the event is emitted as Node would emit it. */
  async 'close on'(signal) {
    closeOnSignals([await openPeer(solo), { close: () => fs.writeFileSync('closed', '') }]);
    process.emit(/** @type {NodeJS.Signals} */ (signal), /** @type {NodeJS.Signals} */ (signal));
  },

  async 'console signals'() {
    for (const signal of /** @type {const} */ (['SIGINT', 'SIGBREAK', 'SIGHUP'])) {
      const code = 128 + os.constants.signals[signal];
      assert.deepEqual(await run([...stepCommand('close on'), signal]), { code, printed: '' });
      fs.rmSync('closed');
    }
  },
};
