import { completeNodeOptions, type Clock, type CoreStatus } from '@coterie/raft';
import { expect, test } from 'vitest';
import { ClusterView } from '../../src/network/cluster-view.js';
import { LinkDirectory } from '../../src/network/link-directory.js';

test("an idle leader's cluster view counts as changed when a follower catches up", () => {
  const quiet = (): void => undefined;
  const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };
  const ports = { clock: { now: () => 0 } as Clock };
  const view = new ClusterView({ options: completeNodeOptions({}), logger, ports }, new LinkDirectory('a', {}));
  const leaderWith = (match: number) =>
    ({ role: 'leader', commit: 40, progress: [{ id: 2, match, recentActive: true }] }) as unknown as CoreStatus;
  view.changed(leaderWith(0));
  expect(view.changed(leaderWith(0))).toBe(false);
  expect(view.changed(leaderWith(40))).toBe(true);
});
