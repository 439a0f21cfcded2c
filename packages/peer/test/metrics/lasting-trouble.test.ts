import { loggerFor } from '@coterie/kv';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { PeerStatus } from '../../src/api/engine.js';
import { troublesOf } from '../../src/metrics/lasting-trouble.js';
import { LinkDirectory } from '../../src/network/link-directory.js';
import { PeerProblems } from '../../src/network/peer-problems.js';

test.each(['ready', 'no-quorum'] as const)(
  'in the state %s, a slow-link warning does not suppress a later warning that the peer is down',
  (state) => {
    const emitted = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => emitted.mockRestore());
    const logger = loggerFor(undefined);
    const directory = new LinkDirectory('a', { a: 'ws://h:1', b: 'ws://h:2' });
    const problems = new PeerProblems({ directory, recordedUrl: () => undefined }, logger, () => 0, 3000);
    const status = () => ({ name: 'a', state, members: [], problems: problems.shown() }) as unknown as PeerStatus;
    const check = (): void => {
      for (const { fields, message } of troublesOf({ status, problems, stopped: new Promise(() => undefined) }))
        logger.warn(fields, message);
    };

    problems.link(2, undefined);
    for (const ms of [1000, 2000]) {
      problems.waited('b', 'link', ms);
      problems.showWaits();
      check();
    }
    for (const reason of ['refused', 'dropped'] as const) {
      problems.link(2, { reason, detail: reason });
      check();
    }
    expect(emitted.mock.calls.map(([text]) => text)).toEqual([
      expect.stringContaining('the link is slow'),
      expect.stringContaining("start 'b'"),
    ]);
  },
);
